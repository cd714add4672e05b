"""A kernel feature that is missing is named by `muster check` and by the error that it causes.

The cases unload and hide kernel modules, so they run only inside tests/vm/run. The first case must run before anything has
loaded nf_tables, which cannot always be unloaded.
"""

import contextlib
import os
import pathlib

from testkit import MUSTER, line_mentions, mentions, wait_until
from testkit.outside import DUAL_STACK_DIRECT_RETURN, Site
from testkit.overlay import NETWORK_CONFIG, Overlay
from testkit.policy import Task, policy_config, policy_labels
from testkit.programs import run
from testkit.relay import App, new_sources
from testkit.routing import CLIENT
from testkit.skips import skip

MODULES = pathlib.Path("/lib/modules", os.uname().release)
ENFORCE = '[policy]\nmode = "enforce"\n'

if "MUSTER_IN_VM" not in os.environ:
    skip("this test changes the kernel's modules; run it inside tests/vm/run")


def module_file(name):
    """Returns None if the kernel has the feature built in."""
    return next(MODULES.rglob(f"{name}.ko"), None)


def unload_with_users(name):
    """Returns true once the module is not loaded. It stays in use until the kernel has cleaned up earlier namespaces."""
    for user in pathlib.Path("/sys/module", name, "holders").glob("*"):
        unload_with_users(user.name)
    return not pathlib.Path("/sys/module", name, "initstate").exists() or run("rmmod", name).returncode == 0


@contextlib.contextmanager
def kernel_without(*names):
    with contextlib.ExitStack() as stack:
        for name in names:
            file = module_file(name)
            stack.callback(file.rename(file.with_suffix(".hidden")).rename, file)
            wait_until(lambda: unload_with_users(name), f"{name} is unloaded", interval=0.5)
        yield


def check(directory, config, driver="nft"):
    path = directory / "muster.toml"
    path.write_text(f'state.directory = "{directory}"\n[lb]\ndriver = "{driver}"\n{config}')
    return run("unshare", "--net", MUSTER, "check", "--config", path)


def section(output, heading):
    """Returns the indented lines below a heading of `muster check`."""
    lines = output.splitlines()
    below = lines[lines.index(heading) + 1:]
    return "\n".join(below[:next(number for number, line in enumerate(below) if not line.startswith(" "))])


def wait_for_status(node, *words):
    wait_until(lambda: mentions(node.muster("status").stdout, *words), f"muster status mentions {words}",
               detail=lambda: node.muster("status").stdout, interval=1)


def test_check_names_nftables(directory):
    with kernel_without("nf_tables"):
        done = check(directory, policy_config())
    assert done.returncode == 1
    assert "CONFIG_NF_TABLES" in section(done.stdout, "driver nft")
    assert line_mentions(section(done.stdout, "overlay networks"), "modprobe", "nf_tables")


def test_check_names_the_modules_of_each_feature(directory):
    counter = [name for name in ["nft_counter"] if module_file(name)]  # built in since Linux 5.17
    with kernel_without("nft_nat", "vxlan", "veth", "nft_fib_ipv6", *counter):
        done = check(directory, policy_config())
    assert done.returncode == 1
    assert line_mentions(section(done.stdout, "driver nft"), "modprobe", "nft_nat", *counter)
    overlay = section(done.stdout, "overlay networks")
    assert line_mentions(overlay, "modprobe", "nft_nat", "nft_fib_ipv6", "veth", "vxlan")
    assert all(line_mentions(overlay.partition("network policy")[2], "modprobe", name) for name in counter)


def test_check_names_the_conntrack_interface(directory):
    with kernel_without("nf_conntrack_netlink"):
        done = check(directory, policy_config())
    for heading in ("driver nft", "overlay networks"):
        assert line_mentions(section(done.stdout, heading), "modprobe", "nf_conntrack_netlink")


def test_check_reports_no_feature_of_a_complete_kernel(directory):
    assert "the kernel does not support" not in check(directory, policy_config()).stdout


def test_status_names_the_modules_and_the_overlay_starts_when_its_module_is_installed():
    with Overlay(2, start=False) as overlay:
        node = overlay.nodes[0]
        node.configure(NETWORK_CONFIG, lb='driver = "nft"')
        with kernel_without("nft_numgen"):
            with kernel_without("vxlan"):
                overlay.start()
                wait_for_status(node, "modprobe", "vxlan", "nft_numgen")
            node.wait_for_subnet()


def test_plugin_and_status_name_the_module_that_policy_needs():
    module = "nft_objref"
    if not module_file(module):
        skip("this kernel has the features of network policy built in")
    with kernel_without(module), Overlay(2, NETWORK_CONFIG + ENFORCE) as overlay:
        node = overlay.nodes[0]
        node.wait_for_subnet()
        task = Task(node, "db.1", policy_labels("db"))
        try:
            assert mentions(str(task.call("ADD")), "modprobe", module)
        finally:
            task.remove()
        wait_for_status(node, "modprobe", module)


def test_check_and_status_name_the_ipvs_scheduler_of_a_policy(directory):
    run("modprobe", "ip_vs", check=True)
    vip = '[[vip]]\nname = "db:80"\nbackends = ["10.71.0.2:80"]\npolicy = "source_hash"\n'
    with kernel_without("ip_vs_mh"), Overlay(2, start=False) as overlay:
        findings = section(check(directory, policy_config(), "ipvs").stdout, "driver ipvs")
        assert mentions(findings, "source_hash", "modprobe ip_vs_mh") and "round_robin" not in findings
        for node in overlay.nodes:
            node.configure(vip, lb='driver = "ipvs"')
        overlay.start()
        wait_for_status(overlay.nodes[0], "modprobe ip_vs_mh")


def test_direct_return_names_its_ipv6_module_and_still_relays_ipv4():
    with kernel_without("nft_dup_ipv6"), Site(1, DUAL_STACK_DIRECT_RETURN) as site:
        node = site.nodes[0]
        site.add_ipv6()
        site.start()
        site.route_through(node)
        app = App(site)
        app.launch(1)
        app.wait_for_kernels()
        assert new_sources(site.client, app.address, 1) == {CLIENT}
        wait_for_status(node, "modprobe", "nft_dup_ipv6")
        assert line_mentions(section(node.muster("check").stdout, "direct return"), "modprobe", "nft_dup_ipv6")
