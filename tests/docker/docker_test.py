"""Two nodes with real Docker engines, before and after `muster docker install`. Node 1 has the userland proxy, and node 2 does not.

Each node N runs webN on the default bridge, whose port mapping Mesos reports, and shopN on a user-defined network, whose mapping it
does not report. A static VIP also leads to shopN's published port.
"""

import concurrent.futures
import contextlib
import functools
import json
import select
import socket
import threading

import pytest

from testkit import mesos, poll, require_programs, wait_until
from testkit.connections import Connection, has_ended
from testkit.docker import PORT, SETTINGS, Engine, engine_path, request
from testkit.overlay import UPSTREAM, Overlay, dns_query, network_config
from testkit.programs import MUSTER, SOURCE, run
from testkit.text import line_mentions, mentions

ORIGINAL_SETTINGS = {1: None, 2: '{\r\n\t"userland-proxy": false,\r\n\t"log-opts": {"max-size": "1m"}\r\n}'}
INSTALL = "sudo muster docker install"
STATIC_VIPS = "".join(f'[[vip]]\nname = "static{number}:80"\nprotocol = "{protocol}"\nbackends = ["10.71.0.{number}:31001"]\n'
                      for number in (1, 2) for protocol in ("tcp", "udp"))
CONFIG = f'[mesos]\nmasters = ["http://{UPSTREAM}:5050"]\nmode = "poll"\npoll_interval = "1s"\n{STATIC_VIPS}{network_config()}docker = true\n'


class Site:
    def __init__(self, overlay, engines):
        self.overlay, self.engines, self.containers, self.tasks = overlay, engines, {}, {}
        self.outputs = {}  # of the commands that ran during the setup, by node number and step
        self.static_vips = {}  # the addresses, by node number
        self.completed_tasks = []

    def state(self):
        agents = [mesos.agent(node.address, node.number) for node in self.overlay.nodes]
        return mesos.state(agents, list(self.tasks.values()), master=f"{UPSTREAM}:5050", completed_tasks=list(self.completed_tasks))

    @property
    def vips(self):
        """The container behind each VIP address."""
        return {address: f"{app}{number}" for number, static in self.static_vips.items()
                for address, app in ((f"11.9.1.{number}", "web"), (f"11.9.2.{number}", "shop"), (static, "shop"))}

    def on_both(self, action):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(action, self.engines))

    def report(self, container, vip, host_port=0, mapped=True, **fields):
        """Reports a task with the VIP `vip`, and a VIP that is named after the container."""
        node, protocols = container.engine.node, ("tcp", "udp")
        ports = [mesos.port(host_port or PORT, f"{vip}:80", f"/{container.name}:80", name=one, protocol=one) for one in protocols]
        mappings = [{"host_port": host_port, "container_port": PORT, "protocol": one} for one in protocols if host_port]
        if mapped:
            fields["container"] = {"type": "DOCKER", "docker": {"image": "busybox", "network": "BRIDGE" if host_port else "USER",
                                                                "port_mappings": mappings}}
        if not host_port:
            fields["container"]["network_infos"] = [{"name": "dcos"}]
            fields["resources"] = {}
        address = container.address if mapped else node.address
        self.tasks[container.name] = mesos.task(self.task_id(container.name), ports, address, node.number, **fields)

    def task_id(self, name):
        """Returns the ID of the app's current task, or of its next one. Mesos never runs a completed task again."""
        return f"{name}.{1 + sum(task['name'] == name for task in self.completed_tasks)}"

    def end_task(self, name):
        """Reports the app's task as killed, if it has one. The daemon would hold tasks that only disappear, once there are many."""
        if task := self.tasks.get(name):
            task["state"] = task["statuses"][0]["state"] = "TASK_KILLED"
            self.completed_tasks.append(task)
            del self.tasks[name]

    def launch_apps(self, engine):
        number = engine.node.number
        for kind, app, network, host_port in ((1, "web", "bridge", 31000), (2, "shop", "shop", 31001)):
            name = f"{app}{number}"
            self.containers[name] = engine.launch(name, network, host_port)
            self.report(self.containers[name], f"11.9.{kind}.{number}", host_port, mapped=app == "web")

    def clients(self):
        return {**self.containers, **{f"node {node.number}": node for node in self.overlay.nodes}}

    @contextlib.contextmanager
    def overlay_container(self, engine, name, network="dcos"):
        container = engine.launch(name, network)
        try:
            yield container
        finally:
            self.end_task(name)
            container.remove()


def restart_muster(node):
    node.restart()
    wait_until(lambda: node.get("/v1/status").get("ready") and node.works(), f"node {node.number} is ready")


def read_files(engine):
    paths = (*engine.file("/etc/docker").glob("daemon.json*"), engine.node.config_path, *engine.node.directory.glob("conf.d/*"))
    return {path.name: path.read_bytes() for path in paths}


def set_up(site, engine):
    node, outputs = engine.node, site.outputs.setdefault(engine.node.number, {})
    if ORIGINAL_SETTINGS[node.number]:
        engine.file(SETTINGS).write_bytes(ORIGINAL_SETTINGS[node.number].encode())
    engine.start()
    engine.wait_until_ready()
    engine.import_image()
    engine.docker("network", "create", "shop")
    node.sysctl("net.bridge.bridge-nf-call-iptables", 1)  # newer engines leave it off
    node.wait_for_subnet()
    wait_until(lambda: node.node_file().get("second_name_server"), "the node knows the other node's DNS address")
    outputs["files"] = read_files(engine)
    outputs["check before"] = engine.muster("check")
    outputs["dry run"] = engine.muster("docker", "install", "--dry-run")
    outputs["files after dry run"] = read_files(engine)
    outputs["install"] = engine.muster("docker", "install")
    assert outputs["install"].returncode == 0, outputs["install"]
    restart_muster(node)
    outputs["check before restart"] = engine.muster("check")
    engine.restart()
    site.launch_apps(engine)
    site.static_vips[node.number] = wait_until(lambda: next(
        (vip["address"].partition(":")[0] for vip in node.get("/v1/vips") if vip["vip"].startswith(f"static{node.number}.") and "." in vip["address"]), ""))


@contextlib.contextmanager
def docker_site(suite):
    engine_path(suite)  # skips before anything starts
    with Overlay(2, CONFIG, start=False) as overlay, contextlib.ExitStack() as stack:
        site = Site(overlay, [stack.enter_context(Engine(node, suite)) for node in overlay.nodes])
        overlay.switch.ip(f"address add {UPSTREAM}/24 dev br0")
        with overlay.switch.entered():
            stack.enter_context(mesos.StubMaster(site.state, (UPSTREAM, 5050)))
        for node in overlay.nodes:
            node.ip(f"route add default via {UPSTREAM}")
            node.configure(CONFIG, 'driver = "nft"\nnamespace_folders = []')
        overlay.start()
        site.on_both(lambda engine: set_up(site, engine))
        yield site


@pytest.fixture(scope="module", params=["native", "trixie", "sid"])
def site(request):
    with docker_site(request.param) as site:
        yield site


def expect_responses(clients, expected, port=80):
    """Waits until every client has reached every address over TCP and UDP."""
    __tracebackhide__ = True
    missing = {(name, protocol, address): "" for name in clients for protocol in ("tcp", "udp") for address in expected}

    def attempt(key):
        name, protocol, address = key
        missing[key] = request(clients[name], protocol, address, port)
        if missing[key] == expected[address]:
            del missing[key]

    def all_respond():
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(attempt, list(missing)))
        return not missing

    wait_until(all_respond, "all connections work", detail=lambda: missing)


def docker_section(done):
    """Returns the section of `muster check` about Docker."""
    lines = done.stdout.partition("\ndocker\n")[2].splitlines()
    return "\n".join(lines[:next((index for index, line in enumerate(lines) if not line.startswith(" ")), 0)])


def wait_for_clean_check(engine):
    __tracebackhide__ = True
    wait_until(lambda: {line.split()[0] for line in docker_section(engine.muster("check")).splitlines()} == {"good"},
               "the check finds no Docker problem", detail=lambda: engine.muster("check").stdout, interval=1)


def docker_problem(node):
    problems = node.api.problems()
    return problems.get("docker", "") + problems.get("self_test", "")


def wait_for_problem(node, *identifiers, traffic=lambda: None):
    """A firewall rule becomes a problem only after real traffic has failed, which `traffic` sends."""
    __tracebackhide__ = True

    def is_reported():
        traffic()
        return mentions(docker_problem(node), *identifiers)

    wait_until(is_reported, f"the problem mentions {identifiers}", detail=lambda: docker_problem(node), interval=0.5)


def test_check_names_the_next_command_until_the_setup_is_complete(site):
    for engine in site.engines:
        outputs = site.outputs[engine.node.number]
        assert mentions(docker_section(outputs["check before"]), "cluster names", INSTALL, "muster docker sync")
        assert "systemctl restart docker" in docker_section(outputs["check before restart"])
        assert outputs["check before restart"].returncode == 1
        wait_for_clean_check(engine)


def test_installation_shows_its_changes_and_keeps_other_settings(site):
    for engine in site.engines:
        outputs, original = site.outputs[engine.node.number], json.loads(ORIGINAL_SETTINGS[engine.node.number] or "{}")
        assert mentions(outputs["dry run"].stdout, SETTINGS, "172.17.0.1", "lb.forward_accept", "dcos")
        assert outputs["files after dry run"] == outputs["files"]
        installed = read_files(engine)
        assert json.loads(installed["daemon.json"]) == {**original, "dns": ["172.17.0.1", f"9.0.{3 - engine.node.number}.1"]}
        again = engine.muster("docker", "install", "--json")
        assert (again.returncode, json.loads(again.stdout)) == (0, {"changed": False, "restart_docker": False})
        assert read_files(engine) == installed


def test_removal_restores_the_files_also_after_policy_has_turned_off_the_proxy(site):
    def remove_and_install(engine):
        config, original = engine.node.config_path, site.outputs[engine.node.number]["files"]
        policy_on = 'policy.mode = "enforce"\n'
        try:
            assert engine.muster("docker", "remove").returncode == 0
            assert read_files(engine) == original
            config.write_text(policy_on + config.read_text())
            assert engine.muster("docker", "install").returncode == 0
            assert json.loads(engine.file(SETTINGS).read_text())["userland-proxy"] is False
            config.write_text(config.read_text().removeprefix(policy_on))
            assert engine.muster("docker", "remove").returncode == 0
            assert read_files(engine) == original
        finally:
            engine.muster("docker", "install")
            engine.restart()

    site.on_both(remove_and_install)


def test_installation_turns_off_the_proxy_once_policy_covers_docker_containers(site):
    def install_with_each_policy(engine):
        config, installed = engine.node.config_path, engine.file(SETTINGS).read_bytes()
        original = config.read_text()
        try:
            for mode, docker, is_off in (("enforce", "false", False), ("off", "true", False), ("auto", "true", False), ("audit", "true", True), ("off", "true", True)):
                config.write_text(f'policy.mode = "{mode}"\n' + original.replace("docker = true", f"docker = {docker}"))
                assert engine.muster("docker", "install").returncode == 0
                if is_off:
                    assert json.loads(engine.file(SETTINGS).read_text())["userland-proxy"] is False
                else:
                    assert engine.file(SETTINGS).read_bytes() == installed, (mode, docker)  # node 2 keeps its operator's setting
        finally:
            config.write_text(original)
            engine.muster("docker", "remove")
            engine.muster("docker", "install")
            engine.restart()

    site.on_both(install_with_each_policy)


def test_long_installation_follows_bip_and_drops_servers_without_cluster_names(site):
    engine = site.engines[0]
    settings = engine.file(SETTINGS)
    try:
        settings.write_text(json.dumps({"dns": ["172.17.0.1", UPSTREAM]}))  # as 0.4.0 installed it
        assert line_mentions(docker_section(engine.muster("check")), UPSTREAM, "musl")
        settings.write_text(json.dumps({"dns": ["172.17.0.1", UPSTREAM], "bip": "169.254.123.1/24"}))
        assert engine.muster("docker", "install").returncode == 0
        assert json.loads(settings.read_text())["dns"] == ["169.254.123.1", "9.0.2.1"]
    finally:
        engine.muster("docker", "remove")
        settings.unlink(missing_ok=True)
        engine.muster("docker", "install")
        engine.restart()


def test_long_removal_fails_if_only_the_stopped_engine_knows_its_settings_file(site):
    engine, path = site.engines[0], "/etc/docker/other.json"
    assert engine.muster("docker", "remove").returncode == 0
    engine.file(path).write_text("{}")
    try:
        engine.restart("--config-file", path)
        assert engine.muster("docker", "install").returncode == 0
        engine.stop()
        refused = engine.muster("docker", "remove")
        engine.start("--config-file", path)
        engine.wait_until_ready()
        assert refused.returncode == 1 and "docker.toml" in read_files(engine)
        assert engine.muster("docker", "remove").returncode == 0
        assert engine.file(path).read_text() == "{}"
    finally:
        engine.restart()
        engine.muster("docker", "install")
        engine.restart()


def test_commands_ignore_a_remote_docker_host(site):
    engine = site.engines[0]
    done = engine.run("env", "DOCKER_HOST=tcp://127.0.0.1:9", MUSTER, "docker", "sync", "--config", engine.node.config_path)
    assert done.returncode == 0, done


def test_check_names_the_agent_options_that_clusterd_needs(site):
    engine = site.engines[0]
    flags = {"containerizers": "docker"}
    with engine.node.entered():
        agent = mesos.StubMaster({"flags": flags}, (engine.node.address, 5051))  # has the same response to /flags
    with agent:
        assert mentions(docker_section(engine.muster("check")), "Clusterd", "--network_cni_config_dir")
        directory = engine.node.directory / "cni"
        directory.mkdir()
        flags.update(network_cni_config_dir=str(directory), network_cni_plugins_dir=str(directory))
        assert "--network_cni" not in engine.muster("check").stdout
        (directory / "dcos.json").write_text('{"name": "dcos", "type": "muster-cni"}')
        assert line_mentions(engine.muster("check").stdout, "muster-cni", "--network_cni_plugins_dir")


def test_long_removal_keeps_empty_files_encodings_and_later_edits(site):
    engine = site.engines[0]
    settings, config = engine.file(SETTINGS), engine.node.directory / "conf.d/docker.toml"
    assert engine.muster("docker", "remove").returncode == 0
    try:
        for original in (b"", '{"debug": false}'.encode("utf-8-sig")):
            settings.write_bytes(original)
            files = read_files(engine)
            assert engine.muster("docker", "install").returncode == 0
            assert json.loads(settings.read_bytes())["dns"][0] == "172.17.0.1"
            config.write_text(config.read_text().replace("\ndns_address", "\n# our bridge\ndns_address"))
            assert engine.muster("docker", "remove").returncode == 0
            assert read_files(engine) == files
        assert engine.muster("docker", "install").returncode == 0
        settings.write_text('{"dns": ["172.17.0.1", "10.71.0.252"]}')
        assert engine.muster("docker", "remove").returncode == 0
        assert json.loads(settings.read_text()) == {"dns": ["10.71.0.252"]}
    finally:
        engine.muster("docker", "remove")
        settings.unlink(missing_ok=True)
        engine.muster("docker", "install")
        engine.restart()


@contextlib.contextmanager
def container_in_new_network(engine, name, *options):
    engine.docker("network", "create", *options, name)
    try:
        container = engine.launch(name, name)
        try:
            yield container
        finally:
            container.remove()
    finally:
        engine.docker("network", "rm", name)


def test_containers_with_public_addresses_resolve_external_names(site):
    def is_forwarded(container):
        with container.open_socket(socket.SOCK_DGRAM, timeout=1) as client, contextlib.suppress(TimeoutError):
            client.sendto(dns_query("public.example.org"), ("172.17.0.1", 53))
            while client not in (ready := select.select([client, upstream], [], [], 1)[0]) and ready:
                query, sender = upstream.recvfrom(512)
                upstream.sendto(query[:2] + b"\x81\x80" + query[4:], sender)
            return client.recv(512)[3] & 0xF == 0

    with site.overlay.switch.open_socket(socket.SOCK_DGRAM, timeout=1) as upstream:
        upstream.bind((UPSTREAM, 53))
        with container_in_new_network(site.engines[0], "public", "--subnet", "203.0.113.0/24") as container:
            wait_until(lambda: is_forwarded(container), "the upstream's response arrives")


def test_containers_on_every_network_resolve_vip_names(site):
    with site.overlay_container(site.engines[0], "caller") as caller:
        for container in (caller, *site.containers.values()):
            wait_until(lambda: container.fetch("web2.marathon.l4lb.thisdcos.directory") == "web2", f"{container.name} reaches the name",
                       detail=lambda: container.fetch("web2.marathon.l4lb.thisdcos.directory"))


@pytest.mark.parametrize("compiler, options", [(["musl-gcc", "-static"], []), (["cc"], ["--dns-opt=rotate"])], ids=["musl", "rotate"])
def test_every_name_server_of_a_container_knows_the_cluster(site, compiler, options):
    require_programs(compiler[0])
    engine = site.engines[0]
    client = engine.node.directory / "lookups"
    run(*compiler, "-o", client, SOURCE / "tests/fixtures/lookups.c", check=True)
    wait_until(lambda: site.containers["web2"].fetch("web2.marathon.l4lb.thisdcos.directory") == "web2", "the name exists")
    with site.overlay.switch.open_socket(socket.SOCK_DGRAM) as upstream, concurrent.futures.ThreadPoolExecutor() as pool:
        upstream.bind((UPSTREAM, 53))
        lookups = pool.submit(engine.docker, "run", "--rm", f"--volume={client}:/lookups", *options, "busybox", "/lookups",
                              "web2.marathon.l4lb.thisdcos.directory")
        leaked = 0
        while not lookups.done():
            if select.select([upstream], [], [], 0.1)[0]:
                query, sender = upstream.recvfrom(512)
                upstream.sendto(query[:2] + b"\x81\x83" + query[4:], sender)  # NXDOMAIN
                leaked += b"thisdcos" in query
    assert (lookups.result(), leaked) == ("0", 0)


def test_every_client_reaches_every_published_port(site):
    """This includes each container's own VIP, and the other bridge of its node."""
    expect_responses(site.clients(), site.vips)


def reachability(clients, targets):
    """Returns the pairs of a client's name and a target's name that can connect."""
    def connects(pair):
        with clients[pair[0]].open_socket(timeout=1.5) as connection:
            return connection.connect_ex(targets[pair[1]]) == 0

    pairs = [(client, target) for client in clients for target in targets if client != target]
    with concurrent.futures.ThreadPoolExecutor(len(pairs)) as pool:
        return {pair for pair, works in zip(pairs, pool.map(connects, pairs)) if works}


def test_installation_changes_only_the_reachability_of_vips_and_the_overlay(site):
    engine, node, outside = site.engines[0], site.engines[0].node, site.overlay.switch
    with contextlib.ExitStack() as stack:
        containers = {name: stack.enter_context(site.overlay_container(site.engines[number], name, network))
                      for name, number, network in (("unpublished", 0, "bridge"), ("local", 0, "dcos"), ("remote", 1, "dcos"))}
        containers["internal"] = stack.enter_context(container_in_new_network(engine, "internal", "--internal"))
        containers["mesos"] = site.overlay.add_container(node)
        stack.callback(containers["mesos"].exit)
        for host in (containers["mesos"], outside):
            stack.enter_context(host.listen(PORT)).listen(1000)
        clients = {**containers, "shop": site.containers["shop1"], "outside": outside}
        targets = {**{name: (one.address, PORT) for name, one in containers.items()}, "outside": (UPSTREAM, PORT),
                   "published": (node.address, 31000), "restricted": (node.address, 31001), "vip": ("11.9.1.1", 80), "far vip": ("11.9.1.2", 80)}
        restriction = ("DOCKER-USER", "-m", "conntrack", "--ctdir", "ORIGINAL", "--ctproto", "tcp", "--ctorigdstport", 31001,
                       "!", "-s", UPSTREAM, "-j", "DROP")
        engine.run("iptables", "-I", *restriction, check=True)
        stack.callback(engine.run, "iptables", "-D", *restriction)
        engine.run("iptables", "-P", "FORWARD", "DROP", check=True)  # as if Docker had enabled forwarding
        stack.callback(engine.run, "iptables", "-P", "FORWARD", "ACCEPT")

        try:
            assert engine.muster("docker", "remove").returncode == 0
            restart_muster(node)
            wait_until(lambda: "muster:" not in engine.run("iptables", "-S").stdout, "muster's rules are gone")
            before = reachability(clients, targets) | reachability(clients, targets)  # a busy machine may delay one attempt
        finally:
            engine.muster("docker", "install")
            restart_muster(node)
        assert {("outside", "restricted"), ("mesos", "published")} <= before
        assert not before & {("mesos", "restricted"), ("mesos", "unpublished"), ("local", "internal"), ("internal", "local"), ("shop", "unpublished")}

        overlay = ("local", "remote", "mesos")
        expected = before | {(client, target) for client in overlay for target in (*overlay, "outside", "published") if client != target}
        expected |= {(client, vip) for client in (*overlay, "unpublished", "shop") for vip in ("vip", "far vip")}
        expected |= {(client, "local") for client in ("unpublished", "shop")}
        for step in (lambda: None, engine.restart):  # Docker starts before muster, and then after it
            step()
            wait_until(lambda: reachability(clients, targets) == expected, "only VIPs and the overlay have changed",
                       detail=lambda: (reachability(clients, targets) ^ expected, engine.run("iptables", "-S").stdout))


def test_docker_task_has_one_address_under_clusterd_and_is_counted(site):
    engine, node = site.engines[0], site.engines[0].node
    with site.overlay_container(engine, "task") as task:
        added = task.replay_clusterd_call("after_start")
        assert added.returncode != 0 and task.address in added.stdout, added  # the executor then reports Docker's address
        assert task.ip("address show scope global").count("inet ") == 1
        site.report(task, "11.9.4.1")
        expect_responses({"itself": task, "other node": site.engines[1].node}, {"11.9.4.1": "task"})

        mesos_container = site.overlay.add_container(node)  # also makes the daemon count now
        series = ('_used{network="dcos"}', '_used{network="dcos",pool="docker"}', '{network="dcos",pool="docker"}')
        # One condition, because a count can briefly be that of an earlier test's containers.
        wait_until(lambda: [node.api.metric("muster_network_addresses" + one) for one in series] == [1, 1, 125]
                   and node.members()[node.address]["used"] == 2, "both pools are counted")
        mesos_container.exit()

        assert task.replay_clusterd_call("before_sigterm").returncode == 0
        expect_responses({"other node": site.engines[1].node}, {task.address: "task"}, PORT)
    assert task.replay_clusterd_call("after_exit").returncode == 0


def test_static_vip_follows_a_port_to_another_container(site):
    engine = site.engines[1]
    site.containers["shop2"].remove()
    successor = engine.launch("successor", "bridge", 31001)
    try:
        expect_responses({"node": engine.node, "itself": successor}, {site.static_vips[2]: "successor"})
    finally:
        successor.remove()
        site.containers["shop2"] = engine.launch("shop2", "shop", 31001)


@pytest.mark.parametrize("number", [1, 2])
def test_clients_behind_the_published_port_of_a_removed_container_are_reset(site, number):
    """The test holds the servers' sockets, so no FIN is sent, as with a slow reader.

    Docker deletes the container's conntrack entries, so its host responds to the daemon's keepalives with resets.
    """
    engine, other = site.engines[number - 1], site.engines[2 - number]
    vip, clients = f"11.9.5.{number}", {"node": other.node, "container": site.containers[f"web{other.node.number}"]}
    stopped = engine.launch("stopped", "bridge", 31002)
    site.report(stopped, vip, 31002)
    expect_responses(clients, {vip: "stopped"})
    stopped.close()
    with contextlib.ExitStack() as stack:
        listener = stack.enter_context(stopped.listen(PORT))
        connections = [stack.enter_context(contextlib.closing(Connection.open(client, address, listener)))
                       for client in clients.values() for address in ((vip, 80), (engine.node.address, 31002))]
        replacement = engine.launch("replacement", "bridge", 31003)
        stack.callback(replacement.remove)
        stack.callback(site.end_task, "replacement")
        site.report(replacement, vip, 31003)
        engine.docker("rm", "--force", "stopped")
        site.end_task("stopped")
        wait_until(lambda: all(has_ended(one.client) for one in connections), "the connections end",
                   detail=lambda: [has_ended(one.client) for one in connections])


def test_overlay_containers_reach_each_other_and_all_vips(site):
    with site.overlay_container(site.engines[0], "one") as one, site.overlay_container(site.engines[1], "two") as two:
        site.report(one, "11.9.4.1")
        expect_responses({"one": one, "two": two}, {one.address: "one", two.address: "two"}, PORT)
        expect_responses({"one": one, "two": two}, site.vips)
        expect_responses({"one": one, "two": two, **site.clients()}, {"11.9.4.1": "one"})


@contextlib.contextmanager
def policy(site, settings):
    originals = {node: node.config_path.read_text() for node in site.overlay.nodes}

    def apply(section):
        for node, text in originals.items():
            node.config_path.write_text(section + text)
            node.reload()

    apply(settings)
    try:
        yield
    finally:
        apply('policy.mode = "off"\n')  # the default would stay on, because it has seen a label
        for node in site.overlay.nodes:
            wait_until(lambda: "muster_policy" not in node.ruleset() and not node.get("/v1/policy")["problems"], "policy and its labels are gone")
        apply("")


def wait_until_denied(client, server):
    __tracebackhide__ = True
    for protocol in ("tcp", "udp"):
        wait_until(lambda: "refused" in request(client, protocol, server.address, PORT), f"{client.name} is refused over {protocol}")


def test_policy_protects_containers_from_neighbors_and_other_nodes(site):
    first, second = site.engines
    with contextlib.ExitStack() as stack:
        first.node.sysctl("net.bridge.bridge-nf-call-iptables", 0)  # as with newer engines
        stack.callback(first.node.sysctl, "net.bridge.bridge-nf-call-iptables", 1)
        stack.enter_context(policy(site, 'policy.mode = "enforce"\n'))
        db, neighbor, remote = (stack.enter_context(site.overlay_container(engine, name))
                                for engine, name in ((first, "db"), (first, "neighbor"), (second, "remote")))
        site.report(db, "11.9.5.1", labels=mesos.labels({"MUSTER_GROUP": "db", "MUSTER_ALLOW": "api"}))
        for allowed, denied in ((remote, neighbor), (neighbor, remote)):
            site.report(allowed, "11.9.5.2", labels=mesos.labels({"MUSTER_GROUP": "api"}))
            site.report(denied, "11.9.5.3", labels=mesos.labels({"MUSTER_GROUP": "other"}))
            wait_until_denied(denied, db)
            expect_responses({"allowed": allowed}, {db.address: "db"}, PORT)
            expect_responses({"allowed": allowed, "itself": db}, {"11.9.5.1": "db"})
            assert request(denied, "tcp", "11.9.5.1", 80).startswith("error")
        restart_muster(first.node)
        assert "refused" in request(remote, "tcp", db.address, PORT, timeout=10)
        published = {"type": "DOCKER", "network_infos": [{"name": "dcos"}],
                     "docker": {"network": "USER", "port_mappings": [{"host_port": 31050, "container_port": PORT, "protocol": "tcp"}]}}
        site.tasks["db"] = mesos.task(site.task_id("db"), [mesos.port(31050)], db.address, 1, labels=mesos.labels({"MUSTER_GROUP": "db"}),
                                      container=published)
        trace = functools.partial(first.node.run, MUSTER, "trace", "--from", remote.address, f"{first.node.address}:31050")
        wait_until(lambda: "denied" in trace().stdout, detail=trace, interval=1)


def test_long_default_deny_closes_containers_that_mesos_does_not_report(site):
    with site.overlay_container(site.engines[0], "unreported") as server, site.overlay_container(site.engines[0], "client") as client:
        site.report(client, "11.9.5.2")
        expect_responses({"client": client}, {server.address: "unreported"}, PORT)
        with policy(site, 'policy.mode = "enforce"\npolicy.default_deny = true\n'):
            wait_until_denied(client, server)


def test_sync_repairs_the_overlay_network_only_while_it_is_empty(site):
    engine = site.engines[0]
    engine.docker("network", "rm", "dcos")
    assert mentions(docker_section(engine.muster("check")), "dcos is missing", "muster docker sync")
    engine.docker("network", "create", "--subnet", "10.99.0.0/25", "--opt", "com.docker.network.bridge.name=d-dcos", "dcos")
    with site.overlay_container(engine, "stale") as stale:
        refused = engine.muster("docker", "sync")
        assert refused.returncode == 1 and mentions(refused.stderr, "10.99.0.0/25", "9.0.1.128/25", "stale")
        assert request(engine.node, "tcp", stale.address, PORT, timeout=10) == "stale"
        engine.docker("kill", "stale")  # Mesos keeps exited containers
        assert engine.muster("docker", "sync").returncode == 0
    assert "9.0.1.128/25" in engine.docker("network", "inspect", "dcos")


def test_sync_restores_a_deleted_bridge(site):
    engine = site.engines[0]
    engine.node.ip("link delete d-dcos")
    assert mentions(docker_section(engine.muster("check")), "d-dcos", "muster docker sync")
    assert engine.muster("docker", "sync").returncode == 0
    engine.node.ip("link show d-dcos")


def test_long_network_labels_protect_a_docker_task_by_default(site):
    engine = site.engines[0]
    with policy(site, ""), site.overlay_container(engine, "labeled") as server, site.overlay_container(engine, "client") as client:
        site.report(client, "11.9.5.2")
        site.report(server, "11.9.5.1")
        site.tasks["labeled"]["container"]["network_infos"][0]["labels"] = {"labels": mesos.labels({"MUSTER_GROUP": "db"})}
        wait_until_denied(client, server)


def test_long_deleted_nat_rules_are_reported_until_docker_restarts(site):
    engine = site.engines[1]
    engine.node.sh("nft flush ruleset")
    try:
        wait_for_problem(engine.node, "docker0", "systemctl restart docker", traffic=lambda: request(site.containers["web2"], "tcp", "11.9.1.1", 80))
        assert mentions(docker_section(engine.muster("check")), "docker0", "172.17.0.0/16", "172.18.0.0/16", "ip-masq")
    finally:
        engine.restart()
    wait_until(lambda: not docker_problem(engine.node), "the problem has ended")
    expect_responses(site.clients(), site.vips)


def test_long_bridge_without_masquerading_is_reported_unless_it_is_intended(site):
    engine, subnet = site.engines[0], "172.30.0.0/24"
    node, config = engine.node, engine.node.config_path.read_text()

    def is_reported(prefix=subnet):
        return prefix in docker_section(engine.muster("check"))

    with container_in_new_network(engine, "internal", "--internal", "--subnet", "172.31.0.0/24"), container_in_new_network(
            engine, "plain", "--subnet", subnet, "--opt", "com.docker.network.bridge.enable_ip_masquerade=false") as plain:
        assert request(plain, "tcp", "11.9.1.2", 80).startswith("error")
        assert is_reported() and not is_reported("172.31.0.0/24")
        for target in ("ACCEPT", "MASQUERADE"):
            rule = ("POSTROUTING", "-t", "nat", "-s", subnet, "-j", target)
            engine.run("iptables", "-A", *rule, check=True)
            assert not is_reported()
            engine.run("iptables", "-D", *rule, check=True)
        for match, expected in ((f"ip saddr {subnet}", False), ("ip saddr 172.29.0.0/24", True)):
            node.sh(f"nft 'table inet other {{ chain egress {{ {match} masquerade; }}; "
                    "chain postrouting { type nat hook postrouting priority 100; jump egress; }; }'")
            assert is_reported() == expected
            node.sh("nft delete table inet other")
        try:
            node.config_path.write_text(config.replace("[lb]\n", f'[lb]\noutside = ["{subnet}"]\n'))
            restart_muster(node)
            expect_responses({"plain": plain}, site.vips)
            assert not is_reported()
        finally:
            node.config_path.write_text(config)
            restart_muster(node)


def test_trace_identifies_containers(site):
    engine, web = site.engines[1], site.containers["web2"]
    expect_responses({"node": engine.node}, site.vips)

    def trace(destination):
        return engine.run(MUSTER, "trace", destination)

    assert mentions(trace(f"{web.address}:{PORT}").stdout, "docker0", "web2.1")
    with site.overlay_container(engine, "traced") as traced:
        done = trace(f"{traced.address}:{PORT}")
        assert done.returncode == 0 and "d-dcos" in done.stdout, done.stdout
    backends = engine.run(MUSTER, "vip", "static2.external:80").stdout
    assert mentions(backends, site.containers["shop2"].address, "10.71.0.2:31001") and "missing" not in backends


def test_service_map_and_connection_counts_identify_containers(site):
    node, web = site.engines[0].node, site.containers["web1"]
    expect_responses({"web": web}, site.vips)
    wait_until(lambda: line_mentions(node.muster("calls").stdout, "web1", "11.9.2.2:80"),
               "the map has the call", detail=lambda: node.muster("calls").stdout, interval=1)
    for one in site.overlay.nodes:  # an attempt that a firewall dropped in an earlier test counts as open for two minutes
        one.run("conntrack", "--delete", "--proto", "tcp")
    with web.open_socket(timeout=10) as connection:
        connection.connect(("11.9.2.1", 80))  # half open once the server has responded
        wait_until(lambda: [one["open"] for one in node.get("/v1/connections?task=shop1.1").get("backends", [])] == [1],
                   "the local connection counts", detail=lambda: node.get("/v1/connections?task=shop1.1"), interval=0.5)


@contextlib.contextmanager
def load(clients, expected):
    """Connects continuously while the block runs, and fails if a connection fails."""
    stop, failures, rounds = threading.Event(), [], [0]

    def connect():
        while not stop.wait(0.01):
            for name, client in clients.items():
                for address, container in expected.items():
                    if (response := request(client, "tcp", address, 80, timeout=10)) != container:
                        failures.append((name, address, response))
            rounds[0] += 1

    thread = threading.Thread(target=connect)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert rounds[0] > 0 and not failures


@pytest.mark.parametrize("number", [1, 2])
def test_long_restarts_in_both_orders_fail_no_connection_to_other_nodes(site, number):
    engine = site.engines[number - 1]
    clients = {name: client for name, client in site.clients().items() if name.endswith(str(number))}
    expect_responses(clients, site.vips)
    with load(clients, site.vips):
        restart_muster(engine.node)
    with load(clients, {address: name for address, name in site.vips.items() if not name.endswith(str(number))}):
        engine.node.stop()
        engine.restart()
        restart_muster(engine.node)
        engine.stop()
        restart_muster(engine.node)
        engine.start()
        engine.wait_until_ready()
    expect_responses(site.clients(), site.vips)


def test_long_status_reports_a_missing_network_and_blocked_dns(site):
    engine = site.engines[0]
    engine.docker("network", "rm", "dcos")
    engine.run("iptables", "-A", "INPUT", "-i", "docker0", "-j", "DROP", check=True)
    try:
        wait_for_problem(engine.node, "dcos is missing", "muster docker sync", "ip filter INPUT",
                         traffic=lambda: request(site.containers["web1"], "udp", "172.17.0.1", 53))
        engine.run("sh", "-c", docker_section(engine.muster("check")).partition("run: ")[2].splitlines()[0], check=True)
        assert engine.muster("docker", "sync").returncode == 0
        wait_until(lambda: not docker_problem(engine.node), "the printed commands have fixed both problems")
        assert poll(lambda: site.containers["web1"].fetch("web2.marathon.l4lb.thisdcos.directory") == "web2")
    finally:
        engine.run("iptables", "-F", "INPUT")


def test_long_status_reports_isolated_bridges_before_the_installation(site):
    engine = site.engines[0]
    assert engine.muster("docker", "remove").returncode == 0
    try:
        restart_muster(engine.node)
        wait_for_problem(engine.node, "ip filter FORWARD", "lb.forward_accept", traffic=lambda: request(site.containers["shop1"], "tcp", "11.9.1.1", 80))
        assert "lb.forward_accept" in " ".join(engine.node.get("/v1/status")["waiting_for"])
    finally:
        engine.muster("docker", "install")
        restart_muster(engine.node)
        engine.restart()


def test_long_status_names_the_operators_chain(site):
    engine, rule = site.engines[0], ("DOCKER-USER", "-s", "172.17.0.0/16", "-d", "10.0.0.0/8", "-j", "DROP")
    engine.run("iptables", "-I", *rule, check=True)
    try:
        wait_for_problem(engine.node, "ip filter DOCKER-USER", traffic=lambda: request(site.containers["web1"], "tcp", "11.9.1.2", 80))
        assert "lb.forward_accept" not in docker_problem(engine.node)
        assert "DOCKER-USER" not in " ".join(engine.node.get("/v1/status")["waiting_for"])  # the rule can be deliberate
    finally:
        engine.run("iptables", "-D", *rule)


def test_long_proxy_option_of_dockerd_stops_enforcement_but_not_an_audit(site):
    engine = site.engines[0]
    config = engine.node.config_path
    original = config.read_text()
    try:
        engine.restart("--userland-proxy=true")
        for mode, status in (("audit", 0), ("enforce", 1)):
            config.write_text(f'policy.mode = "{mode}"\n{original}')
            done = engine.muster("docker", "install")
            assert done.returncode == status and "--userland-proxy" in done.stdout + done.stderr
    finally:
        config.write_text(original)
        engine.restart()


def test_long_installation_refuses_a_conflict_with_dockerd_options(site):
    engine = site.engines[0]
    assert engine.muster("docker", "remove").returncode == 0
    try:
        engine.restart("--dns", UPSTREAM)
        refused = engine.muster("docker", "install")
        assert refused.returncode == 1 and "--dns" in refused.stderr
        assert read_files(engine) == site.outputs[1]["files"]
    finally:
        engine.restart()
        engine.muster("docker", "install")
        engine.restart()


def test_upgrade_to_docker_28_is_reported_and_repaired():
    newer = engine_path("sid")
    with docker_site("native") as site:
        engine, remote = site.engines[0], site.engines[1].node
        for name in ("web1", "shop1"):
            site.containers.pop(name).remove()
        engine.path = newer
        engine.restart()
        with site.overlay_container(engine, "isolated") as isolated:
            assert request(remote, "tcp", isolated.address, PORT).startswith("error")
            wait_for_problem(engine.node, "ip raw PREROUTING", traffic=lambda: request(remote, "tcp", isolated.address, PORT))
            assert mentions(docker_section(engine.muster("check")), "nat-unprotected", "isolated")
        assert engine.muster("docker", "sync").returncode == 0
        with site.overlay_container(engine, "reachable") as reachable:
            expect_responses({"remote": remote}, {reachable.address: "reachable"}, PORT)
