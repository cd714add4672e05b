"""The daemon reports an expired client certificate for each server that it connects to."""

import pytest

from testkit import require_programs, run
from testkit.certificates import self_signed
from testkit.daemon import Daemon


def expired_certificate(key_file):
    request = run("openssl", "req", "-new", "-key", key_file, "-subj", "/CN=node", check=True).stdout
    return run("openssl", "x509", "-req", "-key", key_file, "-days", "0", input=request, check=True).stdout


@pytest.mark.parametrize("section", ["mesos", "marathon"])
def test_expired_client_certificate_is_a_problem(namespaces, directory, section):
    require_programs("openssl")
    key_file, cert_file = directory / "client.key", directory / "client.pem"
    key_file.write_text(self_signed("node").key)
    key_file.chmod(0o600)
    cert_file.write_text(expired_certificate(key_file))
    config = f"""
        mesos.masters = "https://127.0.0.1:5050"
        marathon.urls = "https://127.0.0.1:8443"
        {section}.cert_file = "{cert_file}"
        {section}.key_file = "{key_file}"
        lb.enabled = false
        dns.enabled = false
        state.directory = ""
        control.socket = ""
    """
    with Daemon(directory) as daemon:
        daemon.start(config)

        def certificate_problems():
            return [problem["text"] for problem in daemon.get("/v1/status").get("problems", []) if problem["kind"] == "certificates"]

        assert f"{section}.cert_file" in daemon.wait_until(certificate_problems)[0]
