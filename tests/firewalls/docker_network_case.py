"""Docker's containers in one of muster's networks, beside those that muster-cni attaches."""

import pathlib

from docker_case import FAR, base_tasks
from programs import Programs, unpacked
from room import ID, NODE, NODE_IP, REMOTE, REMOTE_IP, Room, namespace, role, sh
from testkit.cni import Plugin

OTHER = f"{ID}m"
NETWORK = f'[node]\naddress = "{NODE_IP}"\n[network.dcos]\nsubnet = "9.0.0.0/8"\ndocker = true\nallow_from = "{REMOTE_IP}"\n'


class Attached:
    """A container as Mesos has them, at the network namespace OTHER."""
    id, path = "attached", f"/run/netns/{OTHER}"


def attach(room):
    """Its address."""
    plugin = Plugin("nsenter", {"name": "dcos", "type": "muster-cni", "folder": f"{room.folder}/state/network"})
    environment = plugin.environment("ADD", Attached)
    program = pathlib.Path(room.muster).with_name("muster-cni")
    words = " ".join(f"{name}='{value}'" for name, value in environment.items())
    said = sh(f"echo '{plugin.input()}' | env {words} nsenter {namespace(NODE)} {program}")
    return said.split('"ip":"')[1].split("/")[0]


def walk(room, programs):
    room.place(**base_tasks())
    room.start_muster(accept=True, more=NETWORK)
    room.until("the node has its subnet", lambda: '"9.0.254.0/24"' in sh(f"cat {room.folder}/state/network/node.json", good=False))
    programs.start_docker()
    programs.make_image()
    command = room.client("network", "docker", "dcos", "--config", f"{room.folder}/muster.toml").strip()
    room.check("muster prints what makes the network", command.startswith("docker network create") and "9.0.254.128/25" in command, command)
    programs.run("sh", "-c", command)
    web, shop = (programs.container(name, "--network", "dcos") for name in ("web", "shop"))
    room.check("Docker's containers have addresses of the upper half", web.startswith("9.0.254.1") and int(web.split(".")[3]) > 128, web)
    attached = attach(room)
    room.check("and muster-cni's one of the lower", attached == "9.0.254.2", attached)
    room.processes.append(role(OTHER, "serve", "attached", "8080"))
    sh(f"ip -n {REMOTE} route add 9.0.0.0/8 via {NODE_IP}")  # a host in allow_from
    everybody = {f"tcp/{web}:8080": "web", f"udp/{web}:8080": "web", f"tcp/{shop}:8080": "shop", f"tcp/{attached}:8080": "attached"}

    def all_reached(when):
        for who, where in {"Docker's container": programs.inside("web"), "muster-cni's": OTHER, "the node": NODE, "a routed host": REMOTE}.items():
            room.expect(f"{when}: {who} reaches all of them", where, everybody)
        for who, where in {"Docker's container": programs.inside("web"), "muster-cni's": OTHER}.items():
            room.expect(f"{when}: {who} reaches the world and VIPs", where, {f"tcp/{REMOTE_IP}:8080": "remote", FAR: "remote"})

    all_reached("at first")
    programs.stop_docker()
    programs.start_docker()
    all_reached("Docker stopped and started")
    room.stop_muster()
    all_reached("without the daemon")


def run(muster, folder):
    unpacked(folder, "dockerd", "docker", "containerd", "runc")
    sh(f"ip netns add {OTHER}")
    try:
        with Room(muster) as room, Programs(room, folder) as programs:
            try:
                walk(room, programs)
            finally:
                if room.failures:
                    print(programs.log_of("dockerd"), programs.run("iptables-save", good=False), room.rules(), room.log(), sep="\n")
            return room.failures
    finally:
        sh(f"ip netns del {OTHER}", good=False)
