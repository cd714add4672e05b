"""Certificates for tests."""

import pathlib
import tempfile
import time
from collections.abc import Sequence
from typing import NamedTuple

from .programs import run

P256 = ("ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")


class KeyPair(NamedTuple):
    """A certificate and its private key, in PEM format."""

    certificate: str
    key: str

    @property
    def pem(self) -> str:
        return self.certificate + self.key


def self_signed(name: str, days: int = 90, key_type: Sequence[str] = P256, name_type: str = "DNS") -> KeyPair:
    """`key_type` has the arguments for OpenSSL's -newkey. `name_type` is DNS or IP."""
    with tempfile.TemporaryDirectory() as directory:
        key = pathlib.Path(directory, "key")
        done = run("openssl", "req", "-x509", "-newkey", *key_type, "-nodes", "-days", days, "-subj", f"/CN={name}", "-keyout", key,
                   "-addext", f"subjectAltName={name_type}:{name}", "-addext", "basicConstraints=critical,CA:FALSE", check=True)
        return KeyPair(done.stdout, key.read_text())


def valid_from(name: str, unix_time: float) -> KeyPair:
    """Returns a self-signed certificate for 90 days from that time. In OpenSSL 3.0, only the command `ca` can set the start date."""
    with tempfile.TemporaryDirectory() as directory:
        key, request, config, index = (pathlib.Path(directory, file) for file in ("key", "request", "config", "index"))
        index.touch()
        config.write_text(f"[ca]\ndatabase = {index}\nserial = {index}.serial\nnew_certs_dir = {directory}\ncopy_extensions = copy\n"
                          "[policy]\ncommonName = supplied\n")
        run("openssl", "req", "-newkey", *P256, "-nodes", "-subj", f"/CN={name}", "-keyout", key, "-out", request,
            "-addext", f"subjectAltName=DNS:{name}", check=True)
        done = run("openssl", "ca", "-config", config, "-name", "ca", "-policy", "policy", "-md", "sha256", "-rand_serial", "-batch",
                   "-notext", "-selfsign", "-keyfile", key, "-in", request,
                   "-enddate", time.strftime("%y%m%d%H%M%SZ", time.gmtime(unix_time + 90 * 86400)),
                   "-startdate", time.strftime("%y%m%d%H%M%SZ", time.gmtime(unix_time)), check=True)
        return KeyPair(done.stdout, key.read_text())


def issued(name: str, issuer: KeyPair | None, days: int = 90) -> KeyPair:
    """Returns a certificate that can issue further ones. Without `issuer`, it is a root."""
    with tempfile.TemporaryDirectory() as directory:
        key, authority = pathlib.Path(directory, "key"), pathlib.Path(directory, "authority")
        authority.write_text(issuer.pem if issuer else "")
        done = run("openssl", "req", "-x509", "-newkey", *P256, "-nodes", "-days", days, "-subj", f"/CN={name}", "-keyout", key,
                   "-addext", f"subjectAltName=DNS:{name}", *(("-CA", authority, "-CAkey", authority) if issuer else ()), check=True)
        return KeyPair(done.stdout, key.read_text())
