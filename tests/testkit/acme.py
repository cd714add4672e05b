"""An ACME certificate authority on a node of a muster-dev cluster: Debian's Pebble."""

import contextlib
import json
import pathlib
from collections.abc import Iterator
from typing import NamedTuple

from .certificates import self_signed
from .cluster import Cluster
from .logs import watch_log
from .skips import require_programs
from .waiting import wait_until

NODE, ADDRESS = 3, "10.66.0.3"
VALIDITY_DAYS = 10  # clients renew a certificate that has less than 30 days left


class Authority(NamedTuple):
    directory_url: str
    server_certificate: pathlib.Path  # for ACME clients to trust
    root_certificate: pathlib.Path  # verifies the certificates that the authority issues


@contextlib.contextmanager
def authority(cluster: Cluster, edge_address: str) -> Iterator[Authority]:
    """Runs an authority that sends the HTTP challenges for all names to `edge_address`."""
    require_programs("pebble", "pebble-challtestsrv", "openssl")
    certificate, key, root, config, log_path = (cluster.directory / f"pebble.{suffix}" for suffix in ("pem", "key", "root", "json", "log"))
    pair = self_signed(ADDRESS, name_type="IP")
    certificate.write_text(pair.certificate)
    key.write_text(pair.key)
    config.write_text(json.dumps({"pebble": {
        "listenAddress": f"{ADDRESS}:14000", "managementListenAddress": f"{ADDRESS}:15000", "certificate": str(certificate),
        "privateKey": str(key), "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": VALIDITY_DAYS * 86400}}))
    dns_server = ["pebble-challtestsrv", "-defaultIPv4", edge_address, "-defaultIPv6", "", "-dns01", "127.0.0.1:8053", "-http01", "",
                  "-https01", "", "-tlsalpn01", "", "-management", "127.0.0.1:8055"]
    # Every certificate needs a new challenge, and Pebble sends it without its random delay.
    pebble = ["env", "PEBBLE_AUTHZREUSE=0", "PEBBLE_VA_NOSLEEP=1", "pebble", "-config", str(config), "-dnsserver", "127.0.0.1:8053"]
    with log_path.open("w") as log, watch_log("Pebble log", log_path), contextlib.ExitStack() as processes:
        for command in (dns_server, pebble):
            processes.enter_context(cluster.background(NODE, *command, stdout=log, stderr=log))
        root.write_text(wait_until(lambda: cluster.output(NODE, "curl", "-sf", "--cacert", certificate, f"https://{ADDRESS}:15000/roots/0"),
                                   "the authority responds"))
        yield Authority(f"https://{ADDRESS}:14000/dir", certificate, root)
