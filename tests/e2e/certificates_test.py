#!/usr/bin/env python3
"""muster-edge-certs, and a HAProxy that reads what it has tried.

certificates_test.py MUSTER-EDGE-CERTS: uses a temporary directory and Unix sockets; prints what failed.
"""

import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, find_program, line_mentions, mentions, require_programs

PROGRAM = os.path.abspath(sys.argv[1])
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what, flush=True)
    if not holds:
        failures.append(what)
        print(f"  {detail}", flush=True)


def openssl(*words, **options):
    return subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True, timeout=60, **options).stdout


def make(folder, host, days=90, key=("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")):
    """(certificate, key) of a host, signed by itself."""
    openssl("req", "-x509", *key, "-nodes", "-days", days, "-subj", f"/CN={host}", "-addext", f"subjectAltName=DNS:{host}",
            "-addext", "basicConstraints=critical,CA:FALSE", "-keyout", folder / "key", "-out", folder / "cert")
    return (folder / "cert").read_text(), (folder / "key").read_text()


class Room:
    """The folder that people write into, what comes of it, and what the program said last."""

    def __init__(self, folder):
        self.scratch, self.certs, self.state = folder / "scratch", folder / "certs", folder / "state"
        for path in (self.scratch, self.certs, self.state):
            path.mkdir()
        self.master = folder / "master.sock"
        self.said = ""

    def put(self, name, content):
        path = self.certs / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())

    def make(self, host, **options):
        return make(self.scratch, host, **options)

    def run(self):
        done = subprocess.run([PROGRAM, self.certs, self.state, self.master], capture_output=True, text=True, timeout=120)
        self.said = done.stderr
        check("the program ends well", done.returncode == 0, self.said)
        report = json.loads((self.state / "certificates.json").read_text())
        return {one["file"]: one for one in report["certificates"]}, {one["file"]: one["why"] for one in report["refused"]}

    def listed(self):
        return [pathlib.Path(line).name for line in (self.state / "crt-list").read_text().splitlines()]


def without_any(room):
    served, refused = room.run()
    check("an empty folder: there is a list that HAProxy starts with", not served and not refused and room.listed() == ["none"], room.listed())
    before = (room.state / "certificates/none").read_bytes()
    room.run()
    check("and it stays as it is", before == (room.state / "certificates/none").read_bytes())


def forms(room):
    """Whatever the form, it is served."""
    cert, key = room.make("together.example")
    room.put("together.pem", cert + key)
    cert, key = room.make("turned.example")
    room.put("turned.pem", key + cert)
    cert, key = room.make("beside.example")
    room.put("beside.crt", cert)
    room.put("beside.key", key)
    cert, key = room.make("crlf.example")
    room.put("crlf.pem", (cert + key).replace("\n", "\r\n"))
    cert, key = room.make("wide.example")
    room.put("wide.pem", (cert + key).encode("utf-16"))
    cert, key = room.make("mark.example")
    room.put("mark.pem", b"\xef\xbb\xbf" + (cert + key).encode())
    cert, key = room.make("indented.example")
    room.put("indented.pem", "".join(f"    {line}\n" for line in (cert + key).splitlines()))
    cert, key = room.make("old.example", key=("-newkey", "rsa:2048"))
    room.put("with a space.pem", cert + openssl("rsa", "-traditional", input=key.encode()).decode())
    live = room.scratch / "live"  # as certbot has it
    live.mkdir()
    cert, key = room.make("certbot.example")
    for name, text in {"cert.pem": cert, "fullchain.pem": cert, "privkey.pem": key, "README": "This directory contains your keys"}.items():
        (live / name).write_text(text)
    (room.certs / "certbot.example").symlink_to(live)
    served, refused = room.run()
    hosts = sorted(host for one in served.values() for host in one["hosts"])
    check("certificates in every form are served", hosts == sorted(f"{name}.example" for name in (
        "together", "turned", "beside", "crlf", "wide", "mark", "indented", "old", "certbot")) and not refused, f"{hosts} {refused}")
    check("the list names no file twice, and no key", len(set(room.listed())) == 9 == len(room.listed()), room.listed())
    modes = {path.stat().st_mode & 0o777 for path in (room.state / "certificates").iterdir()}
    check("keys are for HAProxy's user alone", modes == {0o600}, modes)


def file_names(room):
    """No file name keeps a certificate, or the others, from being served."""
    other = Room(pathlib.Path(tempfile.mkdtemp(dir=room.scratch)))
    names = ["b[1].pem", "c#.pem", "é!*.pem", "x" * 251 + ".pem", "a_b.pem", "a/b.pem", "a b.pem", "a_b.pem.ocsp"]
    for number, name in enumerate(names):
        other.put(name, "".join(other.make(f"name{number}.example")))
    served, refused = other.run()
    check("certificates with unusual file names are served", len(served) == len(set(other.listed())) == len(names) and not refused, refused)
    check("a file keeps its plain name for SSL_CERT labels", "a_b.pem" in other.listed(), other.listed())
    config = other.scratch / "check.cfg"
    config.write_text(f"frontend tls\n  timeout client 1s\n  bind abns@names ssl crt-list {other.state}/crt-list\n")
    done = subprocess.run([find_program("haproxy"), "-c", "-f", config], capture_output=True, text=True, timeout=LIMIT, check=False)
    check("HAProxy accepts their list", done.returncode == 0, done.stderr)


def faults(room):
    """Each is named with its fault, and costs itself only."""
    cert, key = room.make("good.example")
    other = room.make("other.example")
    room.make("ended.example")
    ended = (openssl("x509", "-in", room.scratch / "cert", "-signkey", room.scratch / "key", "-days", -1).decode(), (room.scratch / "key").read_text())
    weak = room.make("weak.example", key=("-newkey", "rsa:1024"))
    locked = openssl("pkey", "-aes128", "-passout", "pass:x", input=key.encode()).decode()
    der = openssl("x509", "-outform", "der", input=cert.encode())
    files = {"faults/nokey.pem": other[0], "wrongkey.pem": other[0] + ended[1], "ended.pem": ended[0] + ended[1], "empty.pem": "",
             "blank.pem": "\r\n \n", "der.crt": der, "short.pem": (cert + key)[:400], "damaged.pem": cert.replace("M", "#", 3) + key,
             "weak.pem": weak[0] + weak[1], "faults/locked.pem": other[0] + locked, "text.pem": "see the wiki"}
    for name, content in files.items():
        room.put(name, content)
    (room.certs / "gone.pem").symlink_to(room.scratch / "nothing")
    room.put("good.pem", cert + key)
    served, refused = room.run()
    for name in [*files, "gone.pem"]:
        check(f"{name} is rejected, and the log gives the reason",
              refused.get(name) and name not in served and line_mentions(room.said, name, refused[name]), f"{refused}\n{room.said}")
    check("a blank file counts as empty", refused.get("blank.pem") == refused.get("empty.pem"), refused)
    check("every other defect has a distinct reason", len(set(refused.values())) == len(refused) - 1, refused)
    check("the reasons name the format, the expiry date and the passphrase", mentions(refused.get("der.crt", ""), "DER")
          and re.search(r"\d{4}-\d\d-\d\d", refused.get("ended.pem", "")) and mentions(refused.get("faults/locked.pem", ""), "passphrase"), refused)
    check("the valid certificates are served", "good.pem" in served and "together.pem" in served, served)
    for path in [*(room.certs / file for file in refused)]:
        path.unlink()


def two_of_one_host(room):
    for name, days in {"renewed.pem": 80, "renewed-old.pem": 5}.items():
        cert, key = room.make("renewed.example", days=days)
        room.put(name, cert + key)
    cert, key = room.make("renewed.example", key=("-newkey", "rsa:2048"))
    room.put("renewed-rsa.pem", cert + key)
    served, _ = room.run()
    check("of two for one host the one that ends last is served, of each kind of key", "renewed.pem" in served and "renewed-rsa.pem" in served and "renewed-old.pem" not in served, served)
    check("the other one is there for an app that names it", (room.state / "certificates/renewed-old.pem").exists())


class Proxy:
    """HAProxy with the certificate list. It listens on a Unix socket, so no other test can take its port."""

    def __init__(self, room, program):
        self.path, self.master = str(room.scratch / "https.sock"), str(room.master)
        config = room.scratch / "haproxy.cfg"
        config.write_text(f"defaults\n mode http\n timeout connect 30s\n timeout client 30s\n timeout server 30s\nfrontend f\n"
                          f" bind {self.path} ssl crt-list {room.state}/crt-list\n http-request return status 200\n")
        self.process = subprocess.Popen([program, "-W", "-S", f"{room.master},mode,660", "-f", str(config)], stderr=subprocess.DEVNULL)

    def serial(self, host):
        """Of the certificate that a client of the host gets."""
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with socket.socket(socket.AF_UNIX) as plain:
            plain.settimeout(30)
            plain.connect(self.path)
            with context.wrap_socket(plain, server_hostname=host) as server:
                return openssl("x509", "-inform", "der", "-noout", "-serial", input=server.getpeercert(binary_form=True)).decode()

    def reloads(self):
        """Returns the reload count of HAProxy's master process. Raises OSError during a reload."""
        with socket.socket(socket.AF_UNIX) as master:
            master.settimeout(30)
            master.connect(self.master)
            master.sendall(b"show proc\n")
            master.shutdown(socket.SHUT_WR)
            found = re.search(r"master +(\d+)", master.makefile().read())
        if not found:
            raise OSError("HAProxy's master process did not respond")
        return int(found[1])

    def until(self, what, condition):
        end = time.monotonic() + LIMIT
        while time.monotonic() < end:
            try:
                if condition():
                    return check(what, True)
            except OSError:
                pass
            time.sleep(0.1)
        check(what, False)
        sys.exit(1)


def serial_of(cert):
    return openssl("x509", "-noout", "-serial", input=cert.encode()).decode()


def with_haproxy(room):
    cert, key = room.make("late.example")
    proxy = Proxy(room, find_program("haproxy"))
    try:
        together = (room.certs / "together.pem").read_text()
        proxy.until("HAProxy starts with the list, and chooses by name", lambda: proxy.serial("together.example") == serial_of(together))
        proxy.until("HAProxy's master process responds", lambda: proxy.reloads() == 0)
        room.put("late.pem", cert + key)
        room.run()
        proxy.until("a new certificate reloads HAProxy", lambda: proxy.reloads() == 1)
        proxy.until("clients get the new one", lambda: proxy.serial("late.example") == serial_of(cert))
        room.put("late.pem", "-----BEGIN CERT")
        served, refused = room.run()
        check("a file that becomes invalid is reported, and its last valid content is served", "late.pem" in refused and "late.pem" in served, refused)
        check("clients still get the certificate", proxy.serial("late.example") == serial_of(cert))
        check("HAProxy is not reloaded when nothing changed", proxy.reloads() == 1)
        (room.certs / "late.pem").unlink()
        room.run()
        proxy.until("a file that is gone is not served", lambda: proxy.serial("late.example") != serial_of(cert))
        check("but its name stays, as HAProxy's configuration may hold it", (room.state / "certificates/late.pem").exists())
    finally:
        proxy.process.terminate()
        proxy.process.wait(30)


def thumbprints(room):
    """The example of RFC 7638, and the same key in both forms."""
    number = ("0vx7agoebGcQSuuPiLJXZptN9nndrQmbXEps2aiAFbWhM78LhWx4cbbfAAtVT86zwu1RK7aPFFxuhDR1L6tSoc_BJECPebWKRXjBZCiFV4n3oknjhMstn64tZ_2W-5JsGY4Hc5n9yBXArwl93lqt"
              "7_RN5w6Cf0h4QyQ5v-65YGjQR0_FDW2QvzqY368QQMicAtaSqzs8KJZgnYb9c7d0zgdAZHzu6qMQvRL5hajrn1n91CbOpbISD08qNLyrdkt-bFTWhAI4vMQFh6WeZu0fM4lFd2NcRwr3XPksINHaQ-G_xBniIqbw0Ls1jF44-csFCur-kEgU8awapJzKnqDKgw")
    path = room.scratch / "private_key.json"
    path.write_text(json.dumps({"kty": "RSA", "n": number, "e": "AQAB", "alg": "RS256", "d": "x"}))
    print_of = lambda: subprocess.run([PROGRAM, "--thumbprint", path], capture_output=True, text=True).stdout.strip()  # noqa: E731
    check("the thumbprint of certbot's file", print_of() == "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs", print_of())
    for kind in (("rsa:2048",), ("ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"), ("ec", "-pkeyopt", "ec_paramgen_curve:secp384r1")):
        room.make("account.example", key=("-newkey", *kind))
        path = room.scratch / "key"
        check(f"the thumbprint of a key in PEM: {kind[-1]}", len(print_of()) == 43, print_of())
    path = room.scratch / "cert"
    check("what is no key has none", print_of() == "")
    path = room.scratch / "client"
    for account in ("first", "second"):
        folder = path / "accounts" / "authority.example" / account
        folder.mkdir(parents=True)
        (folder / "meta.json").write_text("{}")
        room.make("account.example")
        shutil.copy(room.scratch / "key", folder / "private_key")
        shutil.copy(room.scratch / "key", path / "of-a-certificate.key")
        if account == "first":
            check("a client's folder has its account's, and no certificate's", len(print_of()) == 43, print_of())
    lines = [line.split() for line in print_of().splitlines()]
    check("of several accounts each is named", [pathlib.Path(line[1]).parent.name for line in lines] == ["first", "second"], lines)
    path = room.scratch / "missing"
    check("what is not there has none", print_of() == "")


require_programs("openssl", "haproxy")
with tempfile.TemporaryDirectory(prefix="muster-certs") as name:
    here = Room(pathlib.Path(name))
    for step in (without_any, forms, file_names, faults, two_of_one_host, with_haproxy, thumbprints):
        step(here)
print(f"{len(failures)} failed" + "".join(f"\n  {what}" for what in failures))
sys.exit(1 if failures else 0)
