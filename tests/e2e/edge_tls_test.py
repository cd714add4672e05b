#!/usr/bin/env python3
"""TLS at the way in from outside, an authority's challenges, and a marathon-lb to compare with.

edge_tls_test.py MUSTER-DEV MUSTER MUSTER-EDGE-CERTS: prints what failed.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

import web_cluster
from edge_haproxy import FILES, SOCKETS, haproxy
from harness import has_step, line_mentions, mentions, require_programs
from web_cluster import DEV, MUSTER, NAME, check, dev, get, has_problem, metric, muster_json, on, run, until

CERTS = os.path.abspath(sys.argv[3])
HOST, EDGE, OLD = "www.example.org", "10.66.0.1", "10.66.0.2:9191"
STATE = "/run/muster-dev/certs"
THUMBPRINT = "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs"
CONFIG = f"""
[edge]
groups = ["external"]
directory = "{FILES}"
sockets = "{SOCKETS}"
certificates = "{STATE}"
acme_thumbprint = "{THUMBPRINT}"
"""
web_cluster.APP.update(labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST, "HAPROXY_0_REDIRECT_TO_HTTPS": "true"},
                       portDefinitions=[{"port": 10001, "labels": {"VIP_0": "/web:80"}}])
# What marathon-lb makes of such an app.
OLD_CONFIG = f"""frontend marathon_http_in
  bind *:80
  acl host_web hdr(host) -i {HOST}
  redirect scheme https code 301 if !{{ ssl_fc }} host_web
frontend marathon_https_in
  bind *:443 ssl crt /etc/ssl/cert.pem
  use_backend web_10001 if {{ ssl_fc_sni {HOST} }}
frontend web_10001
  bind *:10001
  use_backend web_10001
"""


def make_certificate(folder, host):
    """In the folder that people write into; returns the certificate alone, for clients to trust."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "90", "-subj", f"/CN={host}",
                    "-addext", f"subjectAltName=DNS:{host}", "-keyout", "key", "-out", "cert"], cwd=folder, check=True, capture_output=True)
    (folder / "certs" / f"{host}.pem").write_text((folder / "cert").read_text() + (folder / "key").read_text())
    trusted = folder / f"{host}.trusted"
    shutil.copy(folder / "cert", trusted)
    return trusted


def try_certificates(folder):
    return on(1, CERTS, str(folder / "certs"), STATE, f"{SOCKETS}/master.sock")


def ask(url, *arguments):
    return on(3, "curl", "-s", "-m", "20", "--resolve", f"{HOST}:443:{EDGE}", "--resolve", f"{HOST}:80:{EDGE}", *map(str, arguments), url)


def serves_tls(folder):
    (folder / "certs/broken.pem").write_text(make_certificate(folder, "other.example").read_text())
    (folder / "certs/other.example.pem").unlink()
    trusted = make_certificate(folder, HOST)
    try_certificates(folder)
    until("an app is reached by TLS, with its own certificate", lambda: "task " in ask(f"https://{HOST}/", "--cacert", trusted))
    check("plain http is sent there", ask(f"http://{HOST}/x", "-o", "/dev/null", "-w", "%{redirect_url}") == f"https://{HOST}/x")
    until("the daemon lists the certificate", lambda: get("/v1/edge", 1)["certificates"]["served"])
    certificates = get("/v1/edge", 1)["certificates"]
    expiry = certificates["served"][0]["ends"]
    shown = on(1, MUSTER, "edge")
    check("muster edge shows the certificate and its expiry date", expiry.startswith("20") and line_mentions(shown, f"{HOST}.pem", expiry), shown)
    _, trace = muster_json(1, "trace", f"http://{HOST}/x")
    check("muster trace shows the redirect and the certificate",
          has_step(trace, "redirect", True, f"https://{HOST}/x") and has_step(trace, "tls", True, f"{HOST}.pem", expiry), trace)
    check("muster trace shows HAProxy's response", has_step(trace, "answer", True, 301, f"https://{HOST}/x"), trace)
    rejected = {one["file"]: one["why"] for one in certificates["refused"]}
    check("muster edge shows the file without a key", line_mentions(shown, "broken.pem", rejected["broken.pem"]), shown)
    until("muster status shows the file without a key", lambda: has_problem(1, "certificates", "broken.pem", rejected["broken.pem"]))
    until("the expiry date is a metric", lambda: metric(1, f'muster_edge_certificate_ends_timestamp_seconds{{file="{HOST}.pem"}}'))
    renewed = make_certificate(folder, HOST)
    try_certificates(folder)
    until("a renewed certificate is served", lambda: "task " in ask(f"https://{HOST}/", "--cacert", renewed))
    (folder / f"certs/{HOST}.pem").rename(folder / "kept")
    make_certificate(folder, "other.example")
    try_certificates(folder)
    until("muster trace detects a certificate for another host",
          lambda: has_step(muster_json(1, "trace", f"https://{HOST}/")[1], "tls", False, HOST, "other.example.pem"))
    (folder / "certs/other.example.pem").unlink()
    (folder / "kept").rename(folder / f"certs/{HOST}.pem")
    try_certificates(folder)


def answers_challenges():
    challenge = f"http://{HOST}/.well-known/acme-challenge/"
    check("an authority's challenge is answered", ask(challenge + "a_to-Ken1") == f"a_to-Ken1.{THUMBPRINT}", ask(challenge + "a_to-Ken1"))
    check("what is no token is not", THUMBPRINT not in ask(challenge + "a/b") + ask(challenge))


def compares(folder):
    page = folder / "_haproxy_getconfig"
    page.write_text(OLD_CONFIG)
    with subprocess.Popen([DEV, "exec", "--name", NAME, "2", "--", sys.executable, "-m", "http.server", "--bind", OLD.split(":")[0], "-d", str(folder), OLD.split(":")[1]],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True) as server:
        try:
            until("a marathon-lb answers", lambda: on(1, "curl", "-sf", "-m", "10", f"http://{OLD}/_haproxy_getconfig"))
            done = dev("exec", 1, "--", MUSTER, "edge", "compare", f"http://{OLD}")
            check("a marathon-lb with the same rules shows no difference", done.returncode == 0 and "web_10001" not in done.stdout, done.stdout + done.stderr + on(1, "curl", "-s", "localhost:61421/v1/edge")[:1500])
            page.write_text(OLD_CONFIG.replace("use_backend web_10001 if", "use_backend shop_10002 if"))
            done = dev("exec", 1, "--", MUSTER, "edge", "compare", f"http://{OLD}/")
            check("one that leads a host elsewhere is named so", done.returncode == 3 and HOST in done.stdout and "shop_10002" in done.stdout and "web_10001" in done.stdout, done.stdout + done.stderr)
        finally:
            os.killpg(server.pid, signal.SIGTERM)
    done = dev("exec", 1, "--", MUSTER, "edge", "compare", f"http://{OLD}")
    check("an unreachable marathon-lb is an error", done.returncode == 1 and mentions(done.stderr, OLD), done.stderr)


def walk():
    on(1, "mkdir", "-p", STATE)
    with haproxy(), tempfile.TemporaryDirectory(prefix="muster-tls") as name:
        folder = pathlib.Path(name)
        (folder / "certs").mkdir()
        serves_tls(folder)
        answers_challenges()
        compares(folder)


require_programs("haproxy", "openssl")
with tempfile.NamedTemporaryFile("w", suffix=".toml") as config:
    config.write(CONFIG)
    config.flush()
    run(walk, "--marathon", "--extra-config", config.name)
