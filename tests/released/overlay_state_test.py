#!/usr/bin/env python3
"""Checks that a build opens the overlay network files of earlier releases: overlay_state_test.py MUSTER MUSTER-CNI

The files are in VERSION/state: `networks` holds the subnets of all nodes, and `network/` holds the node file, the
container records and the address cursor that the daemon shares with the CNI plugin.
"""
import ipaddress
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from testkit import cni, require_namespaces, wait_until  # noqa: E402

# The recorded clusters have three nodes.
RECORDED_SUBNETS = {"10.66.0.1": ["9.0.1.0/24"], "10.66.0.2": ["9.0.2.0/24"], "10.66.0.3": ["9.0.3.0/24"]}


def check_plugin(plugin_binary, state):
    """The plugin deletes a recorded container, and attaches a new one as the recorded node file specifies."""
    directory = state / "network"
    network, = json.loads((directory / "node.json").read_text())["networks"]
    record_file = max((directory / "containers").iterdir())  # the newest, which has the highest address
    record = json.loads(record_file.read_text())
    plugin = cni.Plugin(plugin_binary, {"name": network["name"], "type": "muster-cni", "folder": str(directory)})

    old, new = cni.Container(state, record["container"]), cni.Container(state, "new")
    try:
        status, result, _ = plugin.call("DEL", old)
        assert status == 0 and not record_file.exists(), result

        status, result, _ = plugin.call("ADD", new)
        assert status == 0, result
        assert ipaddress.ip_interface(result["ip4"]["ip"]).ip == ipaddress.ip_address(record["address"]) + 1, result
        assert ipaddress.ip_interface(result["ip6"]["ip"]).ip in ipaddress.ip_network(network["subnet6"]), result
        assert network["name_server"] in result["dns"]["nameservers"], result
        assert json.loads(new.sh("ip -j link show eth0"))[0]["mtu"] == network["mtu"]
        assert plugin.call("DEL", new)[0] == 0
    finally:
        old.remove()
        new.remove()


def check_policy(plugin_binary, state):
    """The plugin rebuilds the policy rules of the recorded containers from their files."""
    directory = state / "network"
    records = [json.loads(file.read_text()) for file in (directory / "containers").iterdir()]
    protected = [record for record in records if "group" in record]
    assert protected, "the recording has policy on, but no container with a group"
    plugin = cni.Plugin(plugin_binary, {"name": protected[0]["network"], "type": "muster-cni", "folder": str(directory)})
    subprocess.run(["nft", "flush", "ruleset"], check=True)
    new = cni.Container(state, "new")
    try:
        plugin.succeed("ADD", new)
        rules = subprocess.check_output(["nft", "list", "table", "ip", "muster_policy"], text=True)
        for record in protected:
            members = subprocess.check_output(["nft", "list", "set", "ip", "muster_policy", f"group_{record['group']}"], text=True)
            assert record["address"] in members, members
            assert f"dport {record['allow'].rpartition(':')[2]} accept" in rules, rules
        plugin.succeed("DEL", new)
    finally:
        new.remove()


def served_subnets():
    try:
        with urllib.request.urlopen("http://127.0.0.1:61421/v1/networks", timeout=5) as response:
            networks = json.load(response)["networks"]
    except OSError:
        return None
    return {node["address"]: node["subnets"] for network in networks for node in network["nodes"]}


def check_daemon(muster, state):
    """Without a master or a peer, the daemon knows the subnets of all nodes from the saved state alone."""
    config = state / "muster.toml"
    config.write_text(f'node.address = "10.66.0.1"\nstate.directory = "{state}"\ncontrol.socket = ""\n'
                      'mesos.masters = ["http://10.66.0.250:5050"]\ndns.upstreams = []\nlb.enabled = false\n'
                      '[gossip]\ninsecure = true\njoin = ["10.66.0.2"]\n'
                      '[network.dcos]\nsubnet = "9.0.0.0/16"\nsubnet6 = "fd09::/64"\n')
    with subprocess.Popen([muster, "agent", "--config", config]) as daemon:
        try:
            wait_until(lambda: daemon.poll() is not None or served_subnets() == RECORDED_SUBNETS, detail=served_subnets)
            assert daemon.poll() is None
        finally:
            daemon.terminate()


def check_recordings(muster, plugin_binary):
    subprocess.run("ip link add eth0 type veth peer name peer0 && ip address add 10.66.0.1/24 dev eth0 && "
                   "ip link set eth0 up && ip link set peer0 up", shell=True, check=True)
    recordings = sorted(path.parent for path in HERE.glob("*/state/networks"))
    assert recordings, "no release has recorded overlay state"
    for recorded in recordings:
        checks = [(check_plugin, plugin_binary), (check_daemon, muster)]
        if "policy_mode" in json.loads((recorded / "network/node.json").read_text()):
            checks.append((check_policy, plugin_binary))
        for check, binary in checks:
            # The kernel removes a namespace's links asynchronously, and each link occupies an address.
            wait_until(lambda: b": mu09" not in subprocess.check_output(["ip", "-o", "link"]), "earlier containers are gone")
            with tempfile.TemporaryDirectory() as directory:
                check(binary, shutil.copytree(recorded, pathlib.Path(directory, "state")))
            print(f"ok      {recorded.parent.name}: {check.__name__}")


def main():
    require_namespaces()
    muster, plugin_binary = sys.argv[1:]
    with cni.node_namespaces():
        check_recordings(muster, plugin_binary)


if __name__ == "__main__":
    main()
