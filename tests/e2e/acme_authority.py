"""An authority on a node of the cluster: Debian's Pebble, which asks www.example.org and all other names at an edge."""

import contextlib
import json
import os
import signal
import subprocess

from web_cluster import DEV, NAME, on, until

ADDRESS, NODE = "10.66.0.3", 3
SERVER = f"https://{ADDRESS}:14000/dir"
PROGRAMS = ("pebble", "pebble-challtestsrv", "certbot", "lego", "openssl")
DAYS = 10  # of a certificate: clients renew one that has less than 30 left


def trusted_certificate(folder):
    """What the authority's own server shows, for clients to trust."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2", "-subj", "/CN=authority",
                    "-addext", f"subjectAltName=IP:{ADDRESS}", "-keyout", folder / "authority.key", "-out", folder / "authority.pem"], check=True, capture_output=True)
    return folder / "authority.pem"


@contextlib.contextmanager
def authority(folder, edge):
    """Yields the file to trust it by, and the one to trust what it signs by. At the end it is shown what it said."""
    trusted, root = trusted_certificate(folder), folder / "root.pem"
    (folder / "pebble.json").write_text(json.dumps({"pebble": {
        "listenAddress": f"{ADDRESS}:14000", "managementListenAddress": f"{ADDRESS}:15000", "certificate": str(trusted), "privateKey": str(folder / "authority.key"),
        "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": DAYS * 86400}}))
    names = ["pebble-challtestsrv", "-defaultIPv4", edge, "-defaultIPv6", "", "-dns01", "127.0.0.1:8053", "-http01", "", "-https01", "", "-tlsalpn01", "", "-management", "127.0.0.1:8055"]
    # Each certificate needs a challenge that is answered, and nobody sleeps up to 15 s before asking.
    signs = ["env", "PEBBLE_AUTHZREUSE=0", "PEBBLE_VA_NOSLEEP=1", "pebble", "-config", str(folder / "pebble.json"), "-dnsserver", "127.0.0.1:8053"]
    with open(folder / "authority.log", "w+") as log:
        started = []
        try:
            for command in (names, signs):
                started.append(subprocess.Popen([DEV, "exec", "--name", NAME, str(NODE), "--", *command], stdout=log, stderr=log, start_new_session=True))
            until("the authority runs", lambda: root.write_text(on(NODE, "curl", "-sf", "--cacert", trusted, f"https://{ADDRESS}:15000/roots/0")))
            yield trusted, root
        finally:
            for process in started:
                os.killpg(process.pid, signal.SIGTERM)
                process.wait(30)
            log.seek(0)
            print(log.read()[-3000:])
