"""TLS termination, ACME challenges, and the comparison with marathon-lb, on a cluster with a real HAProxy on node 1."""

import json
import subprocess
import sys

import pytest

from testkit import has_step, line_mentions, mentions, program, require_programs, wait_until
from testkit.certificates import self_signed
from testkit.cluster import WEB_APP, Cluster
from testkit.haproxy import EDGE_CONFIG, SOCKETS, haproxy
from testkit.ingress import ingress_labels

HOST, EDGE = "www.example.org", "10.66.0.1"
FILE = f"{HOST}.pem"
INSTALLED = "/run/muster-dev/certs"
THUMBPRINT = "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs"
CHALLENGE_URL = f"http://{HOST}/.well-known/acme-challenge/"
APP = WEB_APP | {"labels": ingress_labels(VHOST=HOST, REDIRECT_TO_HTTPS="true"),
                 "portDefinitions": [{"port": 10001, "labels": {"VIP_0": "/web:80"}}]}
MARATHON_LB = "10.66.0.2:9191"
MARATHON_LB_CONFIG = f"""frontend marathon_http_in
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
SUCCESS, FAILURE, PROBLEM = 0, 1, 3

require_programs("haproxy", "openssl")


def curl(cluster, url, *options):
    return cluster.output(3, "curl", "-s", "-m", "20", "--resolve", f"{HOST}:443:{EDGE}", "--resolve", f"{HOST}:80:{EDGE}", *options, url)


def install(cluster, files):
    """Replaces the operator's certificate files, and runs muster-edge-certs."""
    sources = cluster.directory / "certs"
    sources.mkdir(exist_ok=True)
    for path in sources.iterdir():
        path.unlink()
    for name, text in files.items():
        (sources / name).write_text(text)
    cluster.run(1, program("muster-edge-certs"), sources, INSTALLED, f"{SOCKETS}/master.sock", check=True)


def wait_for_https(cluster, pair):
    """Waits until a client that trusts only this certificate reaches the app."""
    trusted = cluster.directory / "trusted.pem"
    trusted.write_text(pair.certificate)
    wait_until(lambda: "task " in curl(cluster, f"https://{HOST}/", "--cacert", trusted), "the app is served with the certificate")


def certificates(cluster):
    return cluster.get(1, "/v1/edge")["certificates"]


@pytest.fixture(scope="module")
def shared_cluster():
    config = EDGE_CONFIG + f'certificates = "{INSTALLED}"\nacme_thumbprint = "{THUMBPRINT}"\n'
    with Cluster([APP], options=["--marathon"], config=config) as cluster:
        cluster.run(1, "mkdir", "-p", INSTALLED, check=True)
        with haproxy(cluster):
            wait_until(lambda: cluster.get(1, "/v1/edge").get("haproxy", {}).get("answers"), "the daemon connects to HAProxy")
            yield cluster


@pytest.fixture(scope="module")
def original_pair():
    return self_signed(HOST)


@pytest.fixture
def cluster(shared_cluster, original_pair):
    """A cluster with the app's original certificate, and a file that has no key."""
    if (shared_cluster.directory / "certs/broken.pem").exists():  # the cases that install other files remove this one
        return shared_cluster
    install(shared_cluster, {FILE: original_pair.pem, "broken.pem": self_signed("other.example").certificate})
    wait_for_https(shared_cluster, original_pair)
    wait_until(lambda: [[one["file"] for one in certificates(shared_cluster)[key]] for key in ("served", "refused")] == [[FILE], ["broken.pem"]],
               "the daemon lists both files")
    return shared_cluster


def test_plain_http_is_redirected(cluster):
    assert curl(cluster, f"http://{HOST}/x", "-o", "/dev/null", "-w", "%{redirect_url}") == f"https://{HOST}/x"


def test_expiry_date_is_shown_and_exported(cluster):
    expiry = certificates(cluster)["served"][0]["ends"]
    assert expiry.startswith("20") and line_mentions(cluster.muster(1, "edge").stdout, FILE, expiry)
    wait_until(lambda: cluster.metric(1, f'muster_edge_certificate_ends_timestamp_seconds{{file="{FILE}"}}'), "the metric exists")


def test_trace_shows_the_redirect_the_certificate_and_the_response(cluster):
    expiry = certificates(cluster)["served"][0]["ends"]
    _, trace = cluster.muster_json(1, "trace", f"http://{HOST}/x")
    assert has_step(trace, "redirect", True, f"https://{HOST}/x"), trace
    assert has_step(trace, "tls", True, FILE, expiry), trace
    assert has_step(trace, "answer", True, 301, f"https://{HOST}/x"), trace


def test_file_without_a_key_is_reported(cluster):
    reason = certificates(cluster)["refused"][0]["why"]
    assert line_mentions(cluster.muster(1, "edge").stdout, "broken.pem", reason)
    wait_until(lambda: cluster.has_problem(1, "certificates", "broken.pem", reason), "`muster status` shows the file")


def test_renewed_certificate_is_served(cluster):
    renewed = self_signed(HOST)
    install(cluster, {FILE: renewed.pem})
    wait_for_https(cluster, renewed)
    wait_until(lambda: not certificates(cluster)["refused"], "the daemon has read the new list")


def test_deleted_certificates_are_reported_and_fail_the_health_check(cluster, original_pair):
    def health():
        return curl(cluster, f"http://{EDGE}:9090/_haproxy_health_check", "-o", "/dev/null", "-w", "%{http_code}")

    wait_until(lambda: health() == "200")
    cluster.run(1, "find", INSTALLED, "-mindepth", 1, "-delete", check=True)
    try:
        wait_until(lambda: health() == "503" and cluster.has_problem(1, "edge", INSTALLED), detail=lambda: cluster.problems(1), interval=1)
        wait_until(lambda: "redirect loops" in cluster.muster(1, "trace", f"http://{HOST}/").stdout, "HAProxy reloads without HTTPS")
    finally:
        install(cluster, {FILE: original_pair.pem})
    wait_for_https(cluster, original_pair)
    wait_until(lambda: health() == "200")


def test_trace_detects_a_certificate_for_another_host(cluster):
    install(cluster, {"other.example.pem": self_signed("other.example").pem})
    wait_until(lambda: has_step(cluster.muster_json(1, "trace", f"https://{HOST}/")[1], "tls", False, HOST, "other.example.pem"),
               "the trace reports the mismatch")


def test_acme_challenge_is_answered_only_for_a_valid_token(cluster):
    assert curl(cluster, CHALLENGE_URL + "a_to-Ken1") == f"a_to-Ken1.{THUMBPRINT}"
    assert THUMBPRINT not in curl(cluster, CHALLENGE_URL + "a/b") + curl(cluster, CHALLENGE_URL)


@pytest.fixture
def marathon_lb_config(cluster, directory):
    """The file that a stub marathon-lb on node 2 serves as its configuration."""
    path = directory / "_haproxy_getconfig"
    path.write_text(MARATHON_LB_CONFIG)
    address, port = MARATHON_LB.split(":")
    with cluster.background(2, sys.executable, "-m", "http.server", "--bind", address, "--directory", directory, port,
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
        wait_until(lambda: cluster.output(1, "curl", "-sf", "-m", "10", f"http://{MARATHON_LB}/{path.name}"), "the stub responds")
        yield path


def test_compare_finds_no_difference_to_the_same_rules(cluster, marathon_lb_config):
    done = cluster.muster(1, "edge", "compare", f"http://{MARATHON_LB}")
    assert done.returncode == SUCCESS and "web_10001" not in done.stdout, done


def test_compare_reports_a_host_that_routes_to_another_app(cluster, marathon_lb_config):
    marathon_lb_config.write_text(MARATHON_LB_CONFIG.replace("use_backend web_10001 if", "use_backend shop_10002 if"))
    done = cluster.muster(1, "edge", "compare", f"http://{MARATHON_LB}/")
    assert done.returncode == PROBLEM and all(word in done.stdout for word in (HOST, "shop_10002", "web_10001")), done


def test_compare_reports_a_service_port_that_muster_has_closed(cluster, marathon_lb_config):
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "31500"}  # in edge.reserved_ports
    definition = json.dumps({"id": "/fixed", "cmd": "sleep 600", "portDefinitions": [{"port": 0}], "labels": labels})
    marathon_lb_config.write_text(MARATHON_LB_CONFIG + "\nfrontend fixed_31500\n  bind *:31500\n  use_backend fixed_31500\n")
    cluster.run(1, "curl", "-sf", "--json", definition, "http://10.66.0.250:8080/v2/apps", check=True)
    try:
        wait_until(lambda: any(app["service_port_error"] for app in cluster.get(1, "/v1/edge")["apps"]), "the port is closed")
        done = cluster.muster(1, "edge", "compare", f"http://{MARATHON_LB}")
        assert done.returncode == PROBLEM and line_mentions(done.stdout, ":31500", "closed"), done
    finally:
        cluster.dev("remove", "/fixed")


def test_compare_fails_if_marathon_lb_is_unreachable(cluster):
    closed_port = "10.66.0.2:9192"
    done = cluster.muster(1, "edge", "compare", f"http://{closed_port}")
    assert done.returncode == FAILURE and mentions(done.stderr, closed_port), done
