"""A validating client accepts forwarded and cached responses, including those of a zone in `dns.zones`."""

import base64
import hashlib
import socket
import struct
import time

from testkit import require_namespaces, require_programs, run
from testkit.upstreams import OPT, SERVERS, TTL, Upstream, dns_daemon, dns_host

A, DS, RRSIG, DNSKEY = 1, 43, 46, 48
ED25519, SHA256 = 15, 2
POOL = [f"192.0.2.{number}" for number in range(1, 5)]


def wire_name(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"


def record(owner, kind, data):
    return owner + struct.pack("!HHIH", kind, 1, TTL, len(data)) + data


class ZoneKey:
    """The only key of a signed zone. RFC 4034 describes the formats."""

    def __init__(self, directory, zone):
        self.zone, self.file = zone, directory / f"{zone}.key"
        run("openssl", "genpkey", "-algorithm", "ed25519", "-out", self.file, check=True)
        pem = run("openssl", "pkey", "-in", self.file, "-pubout", check=True).stdout
        self.dnskey = struct.pack("!HBB", 257, 3, ED25519) + base64.b64decode(pem.splitlines()[1])[-32:]
        total = sum(struct.unpack("!18H", self.dnskey))
        self.tag = (total + (total >> 16)) & 0xFFFF
        self.digest = hashlib.sha256(wire_name(zone) + self.dnskey).digest()
        self.ds = struct.pack("!HBB", self.tag, ED25519, SHA256) + self.digest

    def sign(self, name, kind, values):
        """Returns the records of a set and their signature, keyed by the question."""
        now = int(time.time())
        fields = struct.pack("!HBBIIIH", kind, ED25519, name.count(".") + 1, TTL, now + 3600, now - 3600, self.tag) + wire_name(self.zone)
        data, signature = self.file.with_suffix(".data"), self.file.with_suffix(".signature")
        data.write_bytes(fields + b"".join(record(wire_name(name), kind, value) for value in sorted(values)))
        run("openssl", "pkeyutl", "-sign", "-rawin", "-inkey", self.file, "-in", data, "-out", signature, check=True)
        answers = [record(b"\xc0\x0c", kind, value) for value in values] + [record(b"\xc0\x0c", RRSIG, fields + signature.read_bytes())]
        return {wire_name(name) + struct.pack("!HH", kind, 1): answers}


class SignedUpstream(Upstream):
    """Serves the sets from ZoneKey.sign(), and no records for other questions."""

    def _respond(self, message, udp):
        question = message[12:message.index(b"\0", 12) + 5]
        answers = self.records.get(question.lower(), [])
        return message[:2] + struct.pack("!5H", 0x8580, 1, len(answers), 0, 1) + question + b"".join(answers) + OPT


def test_delv_validates_rotated_addresses_in_a_forwarded_zone(directory):
    require_namespaces()
    require_programs("ip", "delv", "dig", "openssl")
    parent, child = ZoneKey(directory, "example"), ZoneKey(directory, "child.example")
    parent_sets = parent.sign("example", DNSKEY, [parent.dnskey]) | parent.sign("child.example", DS, [child.ds])
    child_sets = child.sign("child.example", DNSKEY, [child.dnskey]) | child.sign("www.child.example", A, [*map(socket.inet_aton, POOL)])
    anchors = directory / "anchors"
    anchors.write_text(f'trust-anchors {{ example. static-ds {parent.tag} {ED25519} {SHA256} "{parent.digest.hex()}"; }};\n')
    config = f'dns.workers = 1\ndns.upstreams = ["{SERVERS[0]}"]\ndns.zones."child.example" = ["{SERVERS[1]}"]\n'
    with dns_host(directory, SERVERS[:1]), SignedUpstream(SERVERS[0], parent_sets), SignedUpstream(SERVERS[1], child_sets), \
            dns_daemon(directory, config) as daemon:
        for _ in range(3):  # of two consecutive hits, at least one differs from the upstream's order
            result = run("delv", "-4", "@127.0.0.1", "-a", anchors, "+root=example", "www.child.example")
            assert "; fully validated" in result.stdout, result.stderr
            assert all(address in result.stdout for address in POOL)
        assert daemon.metric("muster_dns_cache_hits_total") >= 2
        lines = run("dig", "@127.0.0.1", "+short", *["www.child.example"] * 12, check=True).stdout.splitlines()
        addresses = [line for line in lines if line in POOL]
        assert set(addresses[::len(POOL)]) == set(POOL)
