"""Self-signed certificates for tests."""

import pathlib
import tempfile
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
