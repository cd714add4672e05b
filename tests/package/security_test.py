#!/usr/bin/env python3
"""What docs/reference/threat-model.md promises of files and programs: security_test.py MUSTER SOURCE CASE

CASE: model (the tests it names are there), secrets (none is printed), sbom (it lists what is linked).
"""

import contextlib
import json
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import threading
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from testkit import poll, require_programs  # noqa: E402
from testkit.checks import check, finish  # noqa: E402

MUSTER, SOURCE, CASE = sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3]


def run(*command, **options):
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


def model():
    text = " ".join(word for page in ("docs/reference/threat-model.md", "SECURITY.md") for word in (SOURCE / page).read_text().split())
    claims = re.findall(r"^([^#].*) \| (.*)$", (SOURCE / "tests/package/threat_model_tests.txt").read_text(), re.M)
    unknown = [threat for threat, _ in claims if f"**{threat}" not in text and f"# {threat}" not in text]
    check("threat_model_tests.txt: each threat is in docs/reference/threat-model.md or SECURITY.md", not unknown, unknown)
    named = [name for _, name in claims]
    tests = " ".join(path.read_text(errors="replace") for path in (SOURCE / "tests").rglob("*") if path.suffix in (".cpp", ".cmake", ".py"))
    tests = re.sub(r'"\s*\n?\s*"', "", tests)
    tests += "".join(f" security: {case}" for case in CASES)
    missing = [name for name in named if name not in tests]
    check(f"threat_model_tests.txt: the {len(named)} tests it names are there", len(named) > 15 and not missing, missing)


SECRETS = {"password": "s3cr3tPassword", "token": "s3cr3tToken", "zk": "zkuser:s3cr3tZookeeper", "url": "s3cr3tInUrl"}
KEY = "5ec2e7" * 10 + "abcd"


def master(listener, seen):
    """Refuses everybody, with what they sent kept in `seen`."""
    while True:
        try:
            peer, _ = listener.accept()
        except OSError:
            return
        with contextlib.suppress(OSError), peer:
            peer.settimeout(5)
            seen.append(peer.recv(65536).decode(errors="replace"))
            peer.sendall(b"HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"mesos\"\r\nContent-Length: 0\r\n\r\n")


def agent(folder, mesos, ask):
    """What an agent at log level debug says in its first seconds, and over HTTP."""
    with socket.socket() as probe, socket.socket() as other:
        probe.bind(("127.0.0.1", 0))
        other.bind(("127.0.0.1", 0))
        http, gossip = probe.getsockname()[1], other.getsockname()[1]
    path = folder / "muster.toml"
    path.write_text(f'[mesos]\n{mesos}\n[dns]\nenabled = false\n[lb]\nenabled = false\n[metrics]\nlisten = "127.0.0.1:{http}"\n'
                    f'[gossip]\nlisten = "127.0.0.1:{gossip}"\nkey_file = "{folder}/key"\n[state]\ndirectory = "{folder}/state"\n'
                    f'[control]\nsocket = ""\n[log]\nlevel = "debug"\n')
    path.chmod(0o600)
    said = "".join(p.stdout + p.stderr for p in (run(MUSTER, "check-config", str(path)), run(MUSTER, "agent", "--config", str(path), "--print-config")))
    with open(folder / "log", "w+") as log:
        process = subprocess.Popen([MUSTER, "agent", "--config", str(path)], stdout=log, stderr=log)
        try:
            poll(lambda: ask() or process.poll() is not None)
            check("secrets: the agent runs", process.poll() is None, (folder / "log").read_text())
            for what in ("/metrics", "/v1/status", "/v1/nodes", "/v1/changes", "/v1/config", "/v1/records"):
                with contextlib.suppress(OSError):
                    said += urllib.request.urlopen(f"http://127.0.0.1:{http}{what}", timeout=30).read().decode()
            if process.poll() is not None:
                return said
            check("secrets: not in its command line or environment", "s3cr3t" not in pathlib.Path(f"/proc/{process.pid}/cmdline").read_text() + pathlib.Path(f"/proc/{process.pid}/environ").read_text())
        finally:
            process.terminate()
            process.wait(60)
        log.seek(0)
        return said + log.read()


def secrets():
    with tempfile.TemporaryDirectory() as text, socket.socket() as listener:
        folder = pathlib.Path(text)
        (folder / "state").mkdir()
        for name, secret in SECRETS.items():
            (folder / name).write_text(secret + "\n")
            (folder / name).chmod(0o600)
        (folder / "key").write_text(KEY + "\n")
        (folder / "key").chmod(0o600)
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        seen = []
        threading.Thread(target=master, args=(listener, seen), daemon=True).start()
        at = f"127.0.0.1:{listener.getsockname()[1]}"
        ways = {"a password": f'masters = ["http://{at}"]\nusername = "me"\npassword_file = "{folder}/password"',
                "a token": f'masters = ["http://{at}"]\ntoken_file = "{folder}/token"',
                "ZooKeeper, by file": f'masters = "zk://{at}/mesos"\nzk_auth_file = "{folder}/zk"',
                "ZooKeeper, in the URL": f'masters = "zk://me:{SECRETS["url"]}@{at}/mesos"'}
        for what, mesos in ways.items():
            seen.clear()
            said = agent(folder, mesos, lambda: bool(seen))
            check(f"secrets: the master is asked with {what}", seen, said[-1500:])
            found = [line for line in said.splitlines() if "s3cr3t" in line or KEY[:12] in line or "bWU6czNjcjN0" in line]
            check(f"secrets: none is printed, with {what}", len(said) > 500 and not found, found[:3])
        # What is wrong with a file is said without what is in it.
        for name, used in {"password": f'username = "me"\npassword_file = "{folder}/password"', "token": f'token_file = "{folder}/token"', "key": ""}.items():
            (folder / name).chmod(0o644)
            path = folder / "muster.toml"
            path.write_text(f'[mesos]\nmasters = ["http://{at}"]\n{used}\n[gossip]\nlisten = "127.0.0.1:61420"\nkey_file = "{folder}/key"\n[state]\ndirectory = ""\n')
            done = run(MUSTER, "agent", "--config", str(path), timeout=30)
            check(f"secrets: a {name} that others can read is refused, and not shown", done.returncode == 2 and "chmod 640" in done.stderr and "s3cr3t" not in done.stderr and KEY not in done.stderr, f"{done.returncode} {done.stderr}")
            (folder / name).chmod(0o600)
            (folder / name).rename(folder / "late")
            done = run(MUSTER, "agent", "--config", str(path), timeout=30)
            check(f"secrets: without its {name} the daemon ends so that systemd starts it again", done.returncode == 1 and f"{folder}/{name}: " in done.stderr, f"{done.returncode} {done.stderr}")
            (folder / "late").rename(folder / name)
        listener.close()


def sbom():
    require_programs("dpkg-query")
    done = run(str(SOURCE / "deploy/sbom"), MUSTER)
    check("sbom: made", done.returncode == 0, done.stderr)
    bom = json.loads(done.stdout)
    parts = {c["name"]: c for c in bom["components"]}
    listed = run(str(SOURCE / "deploy/install-deps"), "--list", "build").stdout.split()
    check("sbom: has every package that it is built with", listed and not [p for p in listed if p not in parts], [p for p in listed if p not in parts])
    needed = set(re.findall(r"NEEDED +(\S+)", run("objdump", "-p", MUSTER).stdout))
    names = " ".join(parts)
    stems = {re.match(r"(lib[a-z]+)", library)[1] for library in needed if library.startswith("lib")} - {"libstdc", "libm", "libresolv", "libgcc", "libasan", "libubsan", "libtsan"}
    missing = [stem for stem in stems if stem not in names and stem.replace("lib", "lib", 1) + "6" not in names]
    check("sbom: has every library that is loaded", not [s for s in missing if s not in ("libcrypto", "libcares", "libz")], missing)
    check("sbom: every part has a version and a purl", all(c["version"] and c["purl"].startswith(("pkg:deb/debian/", "pkg:generic/gcc@")) for c in parts.values()))
    check("sbom: the same again", run(str(SOURCE / "deploy/sbom"), MUSTER).stdout == done.stdout)


CASES = {"model": model, "secrets": secrets, "sbom": sbom}
CASES[CASE]()
finish()
