#!/usr/bin/env python3
"""docs/edge.md: a proxy that the page configures opens a VIP to the outside, and is not reloaded for instances.

proxy_test.py MUSTER-DEV MUSTER haproxy|nginx: runs the page's own lines on a node of a cluster; prints what failed.
"""

import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

import web_cluster
from harness import find_program, require_programs
from web_cluster import DEV, NAME, NODES, backends, check, dev, on, run, task_states, until

PROXY = sys.argv[3]
PAGE = pathlib.Path(__file__).parents[2] / "docs/edge.md"
HOST = "www.example.org"
# As docs/vips.md advises: an instance answers for a moment after it was told to end.
web_cluster.APP["cmd"] = ("muster-dev serve --http $PORT0 & p=$!; trap 'sleep 2; kill -TERM $p' TERM; "
                          "while kill -0 $p 2>/dev/null; do wait $p; done")
web_cluster.APP["taskKillGracePeriodSeconds"] = 15

# Asks by TLS until its standard input ends, each time on a new connection; then says how often, and what failed.
CLIENT = """
import socket, ssl, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
context = ssl.create_default_context(cafile=sys.argv[2])
asked, failed = 0, []
while not ended.is_set() or asked <= 30:
    asked += 1
    try:
        with socket.create_connection((sys.argv[1], 443), timeout=20) as plain:
            with context.wrap_socket(plain, server_hostname=sys.argv[3]) as server:
                server.sendall(f"GET / HTTP/1.1\\r\\nHost: {sys.argv[3]}\\r\\nConnection: close\\r\\n\\r\\n".encode())
                answer = b"".join(iter(lambda: server.recv(65536), b""))
                if not answer.startswith(b"HTTP/1.1 200"):
                    failed.append(answer[:60])
    except Exception as error:
        failed.append(repr(error))
    time.sleep(0.005)
print(asked, len(failed), *failed[:3])
"""


def block(language):
    """Returns the page's code block in this language that proxies to a VIP."""
    return next(text for text in re.findall(rf"```{language}\n(.*?)```", PAGE.read_text(), re.S) if "l4lb.thisdcos.directory" in text)


def make_certificate(folder):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
                    "-subj", f"/CN={HOST}", "-addext", f"subjectAltName=DNS:{HOST}", "-keyout", "key", "-out", "cert"],
                   cwd=folder, check=True, capture_output=True)
    pem = folder / "certs" / f"{HOST}.pem"
    pem.parent.mkdir()
    pem.write_text((folder / "cert").read_text() + (folder / "key").read_text())
    return pem


def configured(folder, program):
    """Writes the page's lines into a configuration, and returns the command that runs it in the foreground."""
    lines = block(PROXY).replace(f"/etc/{PROXY}/certs", str(folder / "certs"))
    file = folder / "proxy.conf"
    if PROXY == "haproxy":
        defaults = pathlib.Path("/etc/haproxy/haproxy.cfg").read_text().split("\ndefaults\n", 1)[1]
        file.write_text(f"defaults\n{defaults}\n{lines}")
        return [program, "-db", "-f", str(file)]
    file.write_text("daemon off; worker_processes 1; pid nginx.pid; events {}\nhttp { access_log off;\n" + lines + "}\n")
    return [program, "-e", "stderr", "-p", str(folder), "-c", str(file)]


def curl(*arguments):
    """What a client on another machine gets from the proxy."""
    return on(3, "curl", "-sS", "-m", "20", "--resolve", f"{HOST}:443:10.66.0.1", "--resolve", f"{HOST}:80:10.66.0.1", *arguments)


def instances_that_answer(pem):
    text = curl("--cacert", pem, "-H", "Connection: close", f"https://{HOST}/?[1-40]")
    return len({line for line in text.splitlines() if line.startswith("task ")})


def change_instances(pem):
    """Scales, kills and restarts what is behind the VIP while clients ask."""
    client = subprocess.Popen([DEV, "exec", "--name", NAME, "3", "--", sys.executable, "-c", CLIENT, "10.66.0.1", str(pem), HOST],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    dev("scale", "/web", 6)
    until("three more instances are backends", lambda: all(backends(node) == 6 for node in NODES))
    until("all six answer through the proxy", lambda: instances_that_answer(pem) == 6)
    dev("scale", "/web", 2)
    until("four are gone", lambda: all(backends(node) == 2 for node in NODES))
    dev("kill-agent", 1)
    check("the proxy keeps serving while the daemon is down", instances_that_answer(pem) == 2)
    dev("start-agent", 1)
    until("the daemon beside the proxy is back", lambda: backends(1) == 2)
    until("the four removed instances have exited", lambda: len(task_states("/web")) == 2)
    text = client.communicate(timeout=60)[0]
    asked, failed = (int(word) for word in text.split()[:2])
    check(f"{asked} requests meanwhile, none failed", asked > 30 and failed == 0, text)


def walk():
    with tempfile.TemporaryDirectory(prefix="muster-proxy") as name:
        folder = pathlib.Path(name)
        folder.chmod(0o755)  # nginx's worker has a user of its own
        pem = make_certificate(folder)
        with open(folder / "log", "w+") as log:
            proxy = subprocess.Popen([DEV, "exec", "--name", NAME, "1", "--", *configured(folder, PROGRAM)], stdout=log, stderr=log, start_new_session=True)
            try:
                until("every instance answers by TLS", lambda: instances_that_answer(pem) == 3)
                text = curl("-o", "/dev/null", "-w", "%{http_code} %{redirect_url}", f"http://{HOST}/a?b")
                check("plain HTTP is sent to https", text == f"301 https://{HOST}/a?b", text)
                change_instances(pem)
                check("the proxy has run all the time", proxy.poll() is None)
            finally:
                os.killpg(proxy.pid, signal.SIGTERM)
                proxy.wait(30)
                log.seek(0)
                print(log.read()[-3000:])


require_programs(PROXY, "openssl")
PROGRAM = find_program(PROXY)
run(walk)
