"""Debian 12's Podman starts a container through muster-cni. It uses another CNI version and passes host ports differently."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import socket

from testkit import BUILD, require_programs, run, wait_until
from testkit.cni import private_node

require_programs("podman", "crun", "busybox")


def create_root_file_system(root, program):
    for name in ("bin", "proc", "etc", "tmp"):
        (root / name).mkdir(parents=True)
    for path in map(pathlib.Path, [program, *re.findall(r"(/\S+) \(0x", run("ldd", program).stdout)]):
        copy = root / path.relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, copy)


def configure_podman(directory):
    """Returns a function that runs Podman with all its state in `directory`."""
    (directory / "cni").mkdir()
    (directory / "cni/dcos.conflist").write_text(json.dumps({"cniVersion": "0.4.0", "name": "dcos", "plugins": [
        {"type": "muster-cni", "folder": str(directory), "capabilities": {"portMappings": True}}]}))
    settings = directory / "containers.conf"
    settings.write_text(f'[network]\nnetwork_backend = "cni"\ncni_plugin_dirs = ["{BUILD}"]\nnetwork_config_dir = "{directory}/cni"\n')
    command = ["podman", f"--root={directory}/store", f"--runroot={directory}/run", f"--tmpdir={directory}/podman",
               "--cgroup-manager=cgroupfs", "--storage-driver=vfs", "--runtime=crun"]
    environment = {**os.environ, "CONTAINERS_CONF": str(settings), "TMPDIR": str(directory)}
    return lambda *arguments: run(*command, *arguments, env=environment, check=True).stdout


def greeting(address, port):
    with contextlib.suppress(OSError), socket.create_connection((address, port), 30) as client:
        return client.recv(100).decode().strip()
    return None


def test_podman_container_gets_an_address_and_a_host_port():
    with private_node() as node:
        node.sh("[ ! -e /sys/fs/cgroup/unified ] || mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup")  # crun needs cgroup v2
        busybox, root = shutil.which("busybox"), node.directory / "root"
        create_root_file_system(root, busybox)
        podman = configure_podman(node.directory)
        podman("run", "-d", "--name=web", "--network=dcos", "--cgroups=disabled", "--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024",
               "-p", "8080:80", "--rootfs", root, busybox, "nc", "-ll", "-p", "80", "-e", busybox, "echo", "hello")
        try:
            assert json.loads(podman("inspect", "web"))[0]["NetworkSettings"]["Networks"]["dcos"]["IPAddress"] == "9.0.5.2"
            wait_until(lambda: greeting("9.0.5.1", 8080) == "hello", "the container responds on its host port")
        finally:
            podman("rm", "-f", "-t", "0", "web")
            run("umount", "--lazy", node.directory / "store", node.directory / "run")
        node.assert_clean()
