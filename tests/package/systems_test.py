#!/usr/bin/env python3
"""Tests muster in simulated environments other than Debian 12: systems_test.py MUSTER SOURCE kernels|certificates|names

kernels: the daemon serves DNS and VIPs (within 2 s if MUSTER_TIMING=1) without system calls newer than Linux 3.10 or 4.18.
certificates: HTTPS masters are verified with the system's CA bundle, at each of its usual paths.
names: no command crashes, whatever nsswitch.conf contains.

The test runs in private namespaces with a stub master. MUSTER may be the dynamic or the static binary.
"""

import contextlib
import http.server
import os
import pathlib
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from testkit import poll, require_namespaces  # noqa: E402
from testkit.checks import check, check_duration, finish  # noqa: E402
from testkit.namespaces import ip, private_namespaces  # noqa: E402
from testkit.waiting import seconds_until  # noqa: E402

MUSTER, SOURCE, CASE = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2]).resolve(), sys.argv[3]
BACKEND = "10.0.0.11"
VIP_NAME = "web.marathon.l4lb.thisdcos.directory"
CONFIG = """[mesos]
masters = ["{master}"]
{mesos}
[node]
address = "127.0.0.1"
[dns]
listen = "127.0.0.1:53"
upstreams = []
[state]
directory = ""
"""


def resolve_name(name):
    wire = b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(0.2)
        client.connect(("127.0.0.1", 53))
        try:
            client.send(struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + wire + b"\0\1\0\1")
            reply = client.recv(512)
        except OSError:
            return ""
    return socket.inet_ntoa(reply[12 + len(wire) + 4 + 12:][:4]) if reply[6:8] != b"\0\0" else ""


def vip_responds():
    address = resolve_name(VIP_NAME)
    if not address:
        return False
    with contextlib.suppress(OSError), socket.create_connection((address, 80), timeout=0.2) as client:
        return client.recv(2) == b"hi"
    return False


def serve_backend():
    listener = socket.create_server((BACKEND, 31000))
    while True:
        peer, _ = listener.accept()
        with contextlib.suppress(OSError), peer:
            peer.sendall(b"hi")


@contextlib.contextmanager
def process(*command, log=None):
    started = subprocess.Popen(command, stdout=log, stderr=log)
    try:
        yield started
    finally:
        started.terminate()
        try:
            started.wait(20)
        except subprocess.TimeoutExpired:
            started.kill()
            started.wait()


@contextlib.contextmanager
def agent(directory, *before, master="http://127.0.0.1:5050", mesos=""):
    config = directory / "muster.toml"
    config.write_text(CONFIG.format(master=master, mesos=mesos))
    with open(directory / "log", "w") as log, process(*before, MUSTER, "agent", "--config", str(config), log=log) as daemon:
        yield daemon


def kernels(directory):
    threading.Thread(target=serve_backend, daemon=True).start()
    with process(sys.executable, "-B", str(SOURCE / "tests/package/fake_master.py")):
        poll(lambda: socket.socket().connect_ex(("127.0.0.1", 5050)) == 0, 10)
        for version in ("3.10", "4.18"):
            with agent(directory, sys.executable, "-B", str(SOURCE / "tests/support/older_kernel.py"), version) as daemon:
                served = seconds_until(lambda: resolve_name("web.marathon.mesos") == BACKEND and vip_responds(), 60, interval=0.02)
                check(f"without system calls newer than Linux {version}: DNS and VIPs are served",
                      served is not None and daemon.poll() is None, (directory / "log").read_text()[-2000:])
                if served is not None:
                    check_duration("the startup", served, 2)


class ForbiddenHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requested.set()
        self.send_error(403)

    do_POST = do_GET

    def log_message(self, *_):
        pass


def certificates(directory):
    """Mounts over /etc and /usr/lib/ssl, which is safe in the test's private mount namespace."""
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):  # they take precedence over the default paths
        os.environ.pop(name, None)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1",
                    "-keyout", directory / "key.pem", "-out", directory / "cert.pem"], check=True, capture_output=True)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 5443), ForbiddenHandler)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "cert.pem", directory / "key.pem")
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.handle_error = lambda *_: None  # a client that rejects the certificate closes the connection
    threading.Thread(target=server.serve_forever, daemon=True).start()
    authority = (directory / "cert.pem").read_bytes()
    for bundle_path in ("", "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"):
        for mounted in ("/etc", "/usr/lib/ssl"):
            subprocess.run(["mount", "-t", "tmpfs", "none", mounted], check=True)
        if bundle_path:
            pathlib.Path(bundle_path).parent.mkdir(parents=True, exist_ok=True)
            pathlib.Path(bundle_path).write_bytes(authority)
        server.requested = threading.Event()
        with agent(directory, master="https://127.0.0.1:5443"):
            poll(lambda: server.requested.is_set() or "certificate verify failed" in (directory / "log").read_text(), 20)
        trusted, log = server.requested.is_set(), (directory / "log").read_text()
        if bundle_path:
            check(f"a master is trusted through the CA bundle {bundle_path}", trusted, log[-2000:])
        else:
            check("a master is not trusted without a CA bundle", not trusted and "certificate verify failed" in log, log[-2000:])
        for mounted in ("/etc", "/usr/lib/ssl"):
            subprocess.run(["umount", mounted], check=True)


def names(directory):
    """Lists NSS modules of which most are not installed. portable_test.py covers installed modules."""
    (directory / "password").write_text("secret\n")
    os.chmod(directory / "password", 0o640)
    commands = [["--version"], ["check"], ["check-config", directory / "muster.toml"], ["status"], ["vips"], ["trace", "web:80"],
                ["resolve", "web.marathon.mesos"], ["resolv", "check"], ["compare", "http://localhost:8123"], ["cleanup"]]
    threading.Thread(target=serve_backend, daemon=True).start()
    with process(sys.executable, "-B", str(SOURCE / "tests/package/fake_master.py")):
        secret = f'username = "muster"\npassword_file = "{directory}/password"'
        with agent(directory, mesos=secret):
            poll(vip_responds, 10)
            for line in ("files", "sss files systemd", "compat winbind ldap"):
                conf = directory / "nsswitch.conf"
                conf.write_text(f"passwd: {line}\ngroup: {line}\nhosts: files mymachines myhostname resolve [!UNAVAIL=return] dns\n")
                subprocess.run(["mount", "--bind", conf, "/etc/nsswitch.conf"], check=True)
                statuses = {" ".join(map(str, command[:2])): subprocess.run([MUSTER, *command], capture_output=True, timeout=60, check=False).returncode for command in commands}
                check(f"passwd: {line}: no command crashes", all(0 <= status < 128 for status in statuses.values()), statuses)
                subprocess.run(["umount", "/etc/nsswitch.conf"], check=True)


require_namespaces()
with private_namespaces("net", "mnt"), tempfile.TemporaryDirectory(dir="/run") as directory:
    ip(f"address add {BACKEND}/32 dev lo")
    {"kernels": kernels, "certificates": certificates, "names": names}[CASE](pathlib.Path(directory))
finish()
