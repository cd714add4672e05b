"""The daemon controls and monitors Debian's BIRD from within its sandbox. One host is the node, and another the router."""

from testkit.hosts import MESOS_CONFIG
from testkit.lan import host_address
from testkit.routing import NODE_AS, ROUTER_AS, VIP_RANGE, documented_file

NODE, ROUTER = host_address(1), host_address(2)
CONFIG = f'{MESOS_CONFIG}[lb]\nvip_range_v4 = "{VIP_RANGE}"\noutside = ["{ROUTER}"]\n[bgp]\npeers = ["{ROUTER}"]\n'


def test_announcement_follows_the_daemon_and_a_stopped_bird_is_reported(site):
    node, router = site.add_host(), site.add_host()
    for host in (node, router):
        host.install("bird2")
    router.write("/etc/bird/bird.conf", documented_file("router-bird.conf").replace("10.71.0.", "10.0.0."))
    router.sh("systemctl restart bird")
    node.install_muster(CONFIG)
    node.sh("echo 1 >/proc/sys/net/ipv4/ip_forward; echo BIRD_ARGS=-R >>/etc/bird/envvars; systemctl restart bird")
    node.start_muster()
    node.sh(f"muster network bird --as {NODE_AS} --peer-as {ROUTER_AS} --vips >bird.conf && "
            "cp --backup=numbered bird.conf /etc/bird/bird.conf && birdc configure")
    node.sh("muster resolv install")
    vip = node.resolve("web.marathon.l4lb.thisdcos.directory")[0]

    def is_announced():
        return NODE in router.sh(f"ip route show {VIP_RANGE}")

    def has_session():
        return f'muster_bgp_session_up{{peer="{ROUTER}"}} 1' in node.fetch("http://127.0.0.1:61421/metrics")

    router.wait_until(lambda: is_announced() and router.fetch(f"http://{vip}/"), "the router reaches the VIP")
    node.wait_until(has_session, "the daemon sees the session")
    node.wait_until_healthy()

    for restart in ("systemctl restart muster", "birdc graceful restart && systemctl restart bird"):
        node.sh(restart)
        assert is_announced() and router.fetch(f"http://{vip}/"), restart

    node.sh("systemctl stop muster")
    router.wait_until(lambda: not is_announced(), "the VIP range is withdrawn")
    node.sh("systemctl start muster")
    router.wait_until(is_announced, "the VIP range is announced again")

    node.sh("systemctl stop bird")
    node.wait_until(lambda: "bgp" in [problem["kind"] for problem in node.status()["problems"]], "BIRD is reported")
    assert not is_announced() and not has_session()
