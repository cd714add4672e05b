"""muster-edge-certs validates and installs certificates, and a real HAProxy serves them."""

import concurrent.futures
import contextlib
import dataclasses
import functools
import json
import pathlib
import re
import socket
import ssl
import time

import pytest

from testkit import line_mentions, mentions, program, require_programs, run, wait_until
from testkit.certificates import P256, KeyPair, self_signed
from testkit.haproxy import master_command
from testkit.logs import watch_log
from testkit.programs import background

EDGE_CERTS = program("muster-edge-certs")
RSA = ("rsa:2048",)
THUMBPRINT_LENGTH = 43  # SHA-256 in base64url

require_programs("openssl", "haproxy")


@dataclasses.dataclass
class Report:
    served: dict  # the entry of each file
    refused: dict  # the reason for each file
    log: str
    unused: dict  # the reason for each other file


class Store:
    """The operator's directory of certificates, and the directory into which muster-edge-certs installs them."""

    def __init__(self, directory):
        self.directory, self.sources, self.installed = directory, directory / "certs", directory / "state"
        self.sources.mkdir(parents=True)
        self.installed.mkdir()

    def write(self, files):
        for name, content in files.items():
            path = self.sources / name
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(content if isinstance(content, bytes) else content.encode())

    def install(self, files=()):
        """Adds these files, and runs muster-edge-certs."""
        self.write(dict(files))
        done = run(EDGE_CERTS, self.sources, self.installed, self.directory / "master.sock", check=True)
        report = json.loads((self.installed / "certificates.json").read_text())
        return Report({one["file"]: one for one in report["certificates"]}, {one["file"]: one["why"] for one in report["refused"]}, done.stderr,
                      {one["file"]: one["why"] for one in report["unused"]})

    def listed(self):
        """Returns the file names in HAProxy's crt-list."""
        return [pathlib.Path(line).name for line in (self.installed / "crt-list").read_text().splitlines()]


@pytest.fixture
def store(directory):
    return Store(directory)


def openssl(*arguments, stdin):
    return run("openssl", *arguments, input=stdin, check=True).stdout


def test_empty_directory_gets_a_stable_placeholder(store):
    report = store.install()
    assert not report.served and not report.refused
    assert store.listed() == ["none"]
    placeholder = (store.installed / "certificates/none").read_bytes()
    store.install()
    assert (store.installed / "certificates/none").read_bytes() == placeholder


def test_unusual_file_names_are_served(store):
    names = ["b[1].pem", "c#.pem", "é!*.pem", "x" * 251 + ".pem", "a_b.pem", "a/b.pem", "a b.pem", "a_b.pem.ocsp"]
    report = store.install({name: self_signed(f"name{number}.example").pem for number, name in enumerate(names)})
    assert len(report.served) == len(set(store.listed())) == len(names) and not report.refused
    assert "a_b.pem" in store.listed(), "SSL_CERT labels refer to a file by its plain name"
    config = store.directory / "check.cfg"
    config.write_text(f"frontend tls\n  timeout client 1s\n  bind abns@names ssl crt-list {store.installed}/crt-list\n")
    done = run("haproxy", "-c", "-f", config)
    assert done.returncode == 0, done.stderr


def test_latest_expiry_wins_for_each_host_and_key_type(store):
    report = store.install({"renewed.pem": self_signed("renewed.example", days=80).pem,
                            "renewed-old.pem": self_signed("renewed.example", days=5).pem,
                            "renewed-rsa.pem": self_signed("renewed.example", key_type=RSA).pem})
    assert set(report.served) == {"renewed.pem", "renewed-rsa.pem"}
    assert (store.installed / "certificates/renewed-old.pem").exists(), "an app can still select the older certificate by name"


def issued(directory, name):
    """Returns a certificate for 30 days from a new authority."""
    authority, pair = directory / "authority.pem", self_signed(name, key_type=RSA)
    authority.write_text(self_signed("authority").pem)
    return KeyPair(openssl("x509", "-CA", authority, "-days", 30, stdin=pair.certificate), pair.key)


def test_every_file_is_reported_and_backups_are_not_served(store):
    www, leaked = self_signed("www.example", days=30), self_signed("www.example", days=300).pem
    backups = ["www.pem.bak", "www.pem~", "www.pem.2026-01-31", "www.pem.dpkg-old", "old/www.pem"]
    store.write({"www.pem": leaked})
    store.install()
    report = store.install(dict.fromkeys(backups, leaked) | {
        "www.pem": www.certificate, "www.key": www.key, "www.pfx": b"\x30\x82", "README": "see the wiki",
        "old.example.pem": self_signed("old.example").pem, "older.pem": self_signed("old.example", days=5).pem})
    assert set(report.served) == {"www.pem", "old.example.pem"} and not report.refused
    assert set(report.unused) == {*backups, "www.key", "www.pfx", "README", "older.pem"}
    assert mentions(report.unused["older.pem"], "old.example.pem") and mentions(report.unused["www.pfx"], "PKCS")


# Valid and invalid files in one directory

FORMATS = {  # each function returns the files for a key pair
    "combined": lambda pair: {"combined.pem": pair.pem},
    "key-first": lambda pair: {"key-first.pem": pair.key + pair.certificate},
    "separate-key": lambda pair: {"separate.crt": pair.certificate, "separate.key": pair.key},
    "crlf": lambda pair: {"crlf.pem": pair.pem.replace("\n", "\r\n")},
    "blank-lines": lambda pair: {"blank-lines.pem": pair.pem.replace("\n", "\r\n \r\n")},
    "exported": lambda pair: {"exported.pem": b"Bag Attributes\n    friendlyName: J\xfcrgen\n" + pair.pem.encode()},
    "unwrapped": lambda pair: {"unwrapped.pem": re.sub(r"(?<!-)\n(?!-)", "", pair.pem)},
    "commented-out": lambda pair: {"commented-out.pem": "".join(f"# {line}\n" for line in pair.certificate.splitlines()) + pair.pem},
    "byte-order-mark": lambda pair: {"mark.pem": pair.pem.encode("utf-8-sig")},
    "indented": lambda pair: {"indented.pem": "".join(f"    {line}\n" for line in pair.pem.splitlines())},
    "traditional-rsa": lambda pair: {"with a space.pem": pair.certificate + openssl("rsa", "-traditional", stdin=pair.key)},
    # The fixture links this directory into the sources.
    "certbot": lambda pair: {"../live/cert.pem": pair.certificate, "../live/fullchain.pem": pair.certificate,
                             "../live/privkey.pem": pair.key, "../live/README": "This directory contains your keys"},
}
INVALID_FILES = ["subdirectory/no-key.pem", "wrong-key.pem", "expired.pem", "empty.pem", "blank.pem", "der.crt", "truncated.pem",
                 "damaged.pem", "weak.pem", "subdirectory/encrypted.pem", "text.pem", "dangling.pem", "utf-16.pem", "single-line.pem"]


@functools.cache
def files_in_format(name):
    return FORMATS[name](self_signed(f"{name}.example", key_type=RSA if name == "traditional-rsa" else P256))


def store_with_all_formats(directory):
    store = Store(directory)
    for name in FORMATS:
        store.write(files_in_format(name))
    (store.sources / "certbot.example").symlink_to(directory / "live")
    return store


@pytest.fixture(scope="module")
def valid(module_directory):
    store = store_with_all_formats(module_directory / "valid")
    return store, store.install()


@pytest.mark.parametrize("name", FORMATS)
def test_format_is_served(valid, name):
    _, report = valid
    assert [one["hosts"] for one in report.served.values()].count([f"{name}.example"]) == 1, report


def test_list_has_each_certificate_once_and_no_key_file(valid):
    store, report = valid
    assert not report.refused
    assert len(store.listed()) == len(set(store.listed())) == len(report.served) == len(FORMATS)


def test_only_the_owner_can_read_installed_keys(valid):
    store, _ = valid
    assert {path.stat().st_mode & 0o777 for path in (store.installed / "certificates").iterdir()} == {0o600}


def expired_pair(directory):
    pair = self_signed("expired.example")
    (directory / "expired.key").write_text(pair.key)
    certificate = openssl("x509", "-signkey", directory / "expired.key", "-days", 0, stdin=pair.certificate)
    time.sleep(1.1)  # the certificate is valid for one second; OpenSSL 3.5 rejects a negative number of days
    return KeyPair(certificate, pair.key)


@pytest.fixture(scope="module")
def mixed_report(module_directory):
    """The report on a directory with valid files and with each of INVALID_FILES."""
    store = store_with_all_formats(module_directory / "mixed")
    good, other, expired = self_signed("good.example"), self_signed("other.example"), expired_pair(module_directory)
    (store.sources / "dangling.pem").symlink_to(store.directory / "nothing")
    return store.install({
        "good.pem": good.pem,
        "subdirectory/no-key.pem": other.certificate,
        "wrong-key.pem": other.certificate + expired.key,
        "expired.pem": expired.pem,
        "empty.pem": "",
        "blank.pem": "\r\n \n",
        "der.crt": ssl.PEM_cert_to_DER_cert(good.certificate),
        "truncated.pem": good.pem[:400],
        "damaged.pem": good.certificate.replace("M", "#", 3) + good.key,
        "weak.pem": self_signed("weak.example", key_type=["rsa:1024"]).pem,
        "subdirectory/encrypted.pem": other.certificate + openssl("pkey", "-aes128", "-passout", "pass:x", stdin=good.key),
        "text.pem": "see the wiki",
        "utf-16.pem": good.pem.encode("utf-16"),
        "single-line.pem": good.pem + other.certificate.replace("\n", " "),
    })


@pytest.mark.parametrize("name", INVALID_FILES)
def test_invalid_file_is_rejected_and_logged_with_the_reason(mixed_report, name):
    assert mixed_report.refused.get(name) and name not in mixed_report.served
    assert line_mentions(mixed_report.log, name, mixed_report.refused[name])


def test_reason_gives_the_fix_for_an_encoding_or_a_passphrase(mixed_report, directory):
    assert mentions(mixed_report.refused["utf-16.pem"], "iconv")
    pair = self_signed("locked.example")
    locked = pair.certificate + openssl("ec", "-aes128", "-passout", "pass:x", stdin=pair.key)
    assert Store(directory).install({"locked.pem": locked}).refused["locked.pem"] == mixed_report.refused["subdirectory/encrypted.pem"]


@pytest.mark.parametrize("damage, cause", [
    (lambda block: "subject=authority " + block, "BEGIN marker shares its line"),
    (lambda block: block.replace("-----\n", "-----", 1), "BEGIN marker shares its line"),
    (lambda block: "# intermediate" + block, "does not start its line"),
    (lambda block: block[1:], "BEGIN marker is missing or damaged"),
    (lambda block: block.replace("\n-----END", "-----END"), "END marker shares its line"),
    (lambda block: block[:block.index("-----END")], "no END marker"),
    (lambda block: re.sub(r"\n.{64}\n", "\n", block, count=1), "corrupt certificate"),
    (lambda block: "-----BEGIN DH PARAMETERS-----\n-----END DH PARAMETERS-----\n" + block, "empty PEM block"),
])
def test_damaged_intermediate_rejects_the_file_with_the_cause(store, damage, cause):
    pair = self_signed("chain.example")
    report = store.install({"chain.pem": pair.certificate + damage(self_signed("authority").certificate) + pair.key})
    assert not report.served and cause in report.refused["chain.pem"]


def test_each_defect_has_its_own_reason_except_that_blank_is_empty(mixed_report):
    refused = mixed_report.refused
    assert refused["blank.pem"] == refused["empty.pem"]
    assert len(set(refused.values())) == len(refused) - 1


def test_reasons_give_the_format_the_expiry_date_and_the_passphrase(mixed_report):
    assert mentions(mixed_report.refused["der.crt"], "DER")
    assert re.search(r"\d{4}-\d\d-\d\d", mixed_report.refused["expired.pem"])
    assert mentions(mixed_report.refused["subdirectory/encrypted.pem"], "passphrase")


def test_valid_files_are_served_despite_invalid_ones(mixed_report):
    assert {"good.pem", "combined.pem"} <= set(mixed_report.served)


# With HAProxy

def served_certificate(store, host):
    """Returns the certificate that HAProxy presents for a host, or None while it does not accept connections."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.socket(socket.AF_UNIX) as plain, contextlib.suppress(OSError):
        plain.settimeout(30)
        plain.connect(f"{store.directory}/https.sock")
        with context.wrap_socket(plain, server_hostname=host) as connection:
            return ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True))
    return None


def reloads(store):
    """Returns the reload count of HAProxy's master process, which does not respond during a reload."""
    return int(wait_until(lambda: re.search(r"master +(\d+)", master_command(store.directory, "show proc")), "HAProxy responds")[1])


@pytest.fixture(scope="module")
def served_store(module_directory):
    """An HAProxy serves this store on a Unix socket, so that no other test can take its port."""
    directory = module_directory / "served"
    store = store_with_all_formats(directory)
    store.install()
    config, log_path = directory / "haproxy.cfg", directory / "haproxy.log"
    config.write_text("defaults\n mode http\n timeout connect 30s\n timeout client 30s\n timeout server 30s\nfrontend f\n"
                      f" bind {directory}/https.sock ssl crt-list {store.installed}/crt-list\n http-request return status 200\n")
    with log_path.open("w") as log, watch_log("HAProxy log", log_path):
        with background("haproxy", "-W", "-S", f"{directory}/master.sock,mode,660", "-f", config, stdout=log, stderr=log):
            assert reloads(store) == 0
            yield store


@pytest.fixture
def added_pair(served_store):
    """A certificate for late.example that was installed while HAProxy ran."""
    pair = self_signed("late.example")
    before = reloads(served_store)
    served_store.install({"late.pem": pair.pem})
    wait_until(lambda: reloads(served_store) == before + 1, "the new certificate reloads HAProxy")
    wait_until(lambda: served_certificate(served_store, "late.example") == pair.certificate, "clients get the new certificate")
    return pair


def test_reload_is_requested_once_another_reload_has_ended(store):
    """During a reload, the socket of HAProxy's master process refuses connections."""
    with socket.socket(socket.AF_UNIX) as master, concurrent.futures.ThreadPoolExecutor() as pool:
        master.bind(str(store.directory / "master.sock"))
        master.settimeout(10)
        installing = pool.submit(store.install, {"www.pem": self_signed("www.example").pem})
        wait_until((store.installed / "period").exists, "the certificate is installed")
        time.sleep(1)  # the first request fails in this time
        master.listen()
        with master.accept()[0] as connection:
            assert connection.recv(100) == b"reload\n"
        installing.result()


def test_haproxy_selects_the_certificate_by_name(served_store):
    assert wait_until(lambda: served_certificate(served_store, "combined.example")) in (served_store.sources / "combined.pem").read_text()


def test_file_that_becomes_invalid_keeps_its_last_valid_content_without_a_reload(served_store, added_pair):
    before = reloads(served_store)
    report = served_store.install({"late.pem": "-----BEGIN CERT"})
    assert "late.pem" in report.refused and "late.pem" in report.served
    assert served_certificate(served_store, "late.example") == added_pair.certificate
    assert reloads(served_store) == before


def test_deleted_file_is_no_longer_served_but_its_name_stays_valid(served_store, added_pair):
    (served_store.sources / "late.pem").unlink()
    served_store.install()
    wait_until(lambda: served_certificate(served_store, "late.example") not in (None, added_pair.certificate), "clients get another certificate")
    assert (served_store.installed / "certificates/late.pem").exists(), "HAProxy's configuration may still refer to the file"


# Account thumbprints

def thumbprint(path):
    return run(EDGE_CERTS, "--thumbprint", path).stdout.strip()


def test_thumbprint_of_a_json_web_key_matches_rfc_7638(directory):
    modulus = ("0vx7agoebGcQSuuPiLJXZptN9nndrQmbXEps2aiAFbWhM78LhWx4cbbfAAtVT86zwu1RK7aPFFxuhDR1L6tSoc_BJECPebWKRXjBZCiFV4n3oknjhMstn64tZ_"
               "2W-5JsGY4Hc5n9yBXArwl93lqt7_RN5w6Cf0h4QyQ5v-65YGjQR0_FDW2QvzqY368QQMicAtaSqzs8KJZgnYb9c7d0zgdAZHzu6qMQvRL5hajrn1n91CbOpbIS"
               "D08qNLyrdkt-bFTWhAI4vMQFh6WeZu0fM4lFd2NcRwr3XPksINHaQ-G_xBniIqbw0Ls1jF44-csFCur-kEgU8awapJzKnqDKgw")
    path = directory / "private_key.json"
    path.write_text(json.dumps({"kty": "RSA", "n": modulus, "e": "AQAB", "alg": "RS256", "d": "x"}))
    assert thumbprint(path) == "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs"


@pytest.mark.parametrize("key_type", [RSA, P256, ("ec", "-pkeyopt", "ec_paramgen_curve:secp384r1")], ids=["rsa", "p256", "p384"])
def test_pem_key_has_a_thumbprint(directory, key_type):
    (directory / "key").write_text(self_signed("account.example", key_type=key_type).key)
    assert len(thumbprint(directory / "key")) == THUMBPRINT_LENGTH


def test_certificate_or_missing_file_has_no_thumbprint(directory):
    (directory / "certificate").write_text(self_signed("account.example").certificate)
    assert thumbprint(directory / "certificate") == ""
    assert thumbprint(directory / "missing") == ""


def test_client_directory_yields_the_thumbprints_of_its_accounts_only(directory):
    def add_account(name):
        account = directory / "accounts/authority.example" / name
        account.mkdir(parents=True)
        (account / "meta.json").write_text("{}")
        (account / "private_key").write_text(self_signed("account.example").key)

    (directory / "of-a-certificate.key").write_text(self_signed("www.example.org").key)
    add_account("first")
    assert len(thumbprint(directory)) == THUMBPRINT_LENGTH
    add_account("second")
    assert [pathlib.Path(line.split()[1]).parent.name for line in thumbprint(directory).splitlines()] == ["first", "second"]


def test_issued_certificate_wins_over_a_self_signed_one(served_store):
    store = served_store
    key = store.directory / "temp.key"
    both = run("openssl", "req", "-x509", "-newkey", *P256, "-nodes", "-days", 3650, "-subj", "/CN=My Company", "-keyout", key,
               "-addext", "subjectAltName=DNS:a.issued.example,DNS:intranet.example", check=True).stdout
    wildcard = issued(store.directory, "*.issued.example")
    report = store.install({"temp.pem": both + key.read_text(), "wildcard.pem": wildcard.pem,
                            "temp-b.pem": self_signed("b.issued.example", days=3650).pem})
    for host, certificate in {"a.issued.example": wildcard.certificate, "b.issued.example": wildcard.certificate, "intranet.example": both}.items():
        wait_until(lambda: served_certificate(store, host) == certificate, f"{host} gets its certificate")
    assert mentions(report.unused["temp.pem"], "wildcard.pem") and "temp-b.pem" not in report.served
