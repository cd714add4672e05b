"""The client's commands, the metrics and the manual's examples on a cluster of three nodes."""

import json
import os
import re

import pytest

from testkit import BUILD, MUSTER, SOURCE, has_step, mentions, require_programs, wait_until
from testkit.cluster import Cluster

SUCCESS, FAILURE, USAGE, PROBLEM = 0, 1, 2, 3
WEB_VIP = r"web\.marathon:80/tcp"

# The arguments, the exit status, and patterns that the output must contain.
COMMANDS = {
    "status_of_a_ready_node": (["status"], SUCCESS, r"^ready +yes"),
    "vip_by_its_first_label": (["vip", "web"], SUCCESS, rf"^{WEB_VIP}  11\.", r"10\.66\.0\.1:31\d+ +in +\d+ +.*\bhealthy +web\.instance"),
    "vip_by_name_and_framework": (["vip", "web.marathon"], SUCCESS, f"^{WEB_VIP}"),
    "vip_by_label": (["vip", "/web:80"], SUCCESS, f"^{WEB_VIP}"),
    "vip_by_dns_name": (["vip", "WEB.marathon.l4lb.thisdcos.directory:80"], SUCCESS, f"^{WEB_VIP}"),
    "vip_with_protocol": (["vip", "web.marathon:80/tcp"], SUCCESS, f"^{WEB_VIP}"),
    "vip_by_address": (["vip", "11.225.36.193"], SUCCESS, f"^{WEB_VIP}"),
    "vip_suggests_for_a_partial_name": (["vip", "we.marathon"], FAILURE, WEB_VIP),
    "vip_suggests_for_a_wrong_port": (["vip", "web:8080"], FAILURE, WEB_VIP),
    "vip_suggests_for_a_task_dns_name": (["vip", "web.marathon.mesos"], FAILURE, WEB_VIP),
    "vip_with_an_unknown_name": (["vip", "zzz"], FAILURE, "zzz", "muster vips"),
    "vip_replaces_control_characters": (["vip", "a\x1b[31m"], FAILURE, r"a\?\[31m"),
    "vips_lists_backend_states": (["vips"], SUCCESS, rf"^{WEB_VIP} +11\.225\.36\.193:80 +10\.66\.0\.1:31\d+ +in +\d+$"),
    "trace_of_a_healthy_vip": (["trace", "web:80"], SUCCESS, "✓ label", "✓ vip", "✓ name", "✓ resolver", r"✓ route .*10\.66\.0\.1",
                               r"✓ kernel .*\b3\b", r"✓ backend .*:31\d+", r"✓ connect .*11\.225\.36\.193:80"),
    "trace_suggests_for_a_misspelled_name": (["trace", "wbe:80"], FAILURE, WEB_VIP),
    "resolve_of_an_unknown_name": (["resolve", "nope.marathon.mesos"], FAILURE, "NXDOMAIN", "muster records"),
    "records_by_part_of_a_name": (["records", "_web._tcp.marathon.mesos"], SUCCESS, r"SRV +0 \d+ 31\d+ web-"),
    "records_without_matches": (["records", "nothing-like-it"], SUCCESS, r"\S"),
    "changes": (["changes"], SUCCESS, rf"{WEB_VIP}.*10\.66\.0\.\d:31\d+"),
    "top_with_one_sample": (["top", "--count", "1"], SUCCESS, r"\b2\b.*\b5\b", rf"{WEB_VIP} +11\.225"),
    "top_as_json": (["top", "--count", "1", "--json", "--rows", "1"], SUCCESS, '"connections_per_second":'),
    "members_lists_every_node": (["members"], SUCCESS, *(rf"^10\.66\.0\.{node}:61420 +alive" for node in (1, 2, 3))),
    "resolv_check": (["resolv", "check"], SUCCESS, r"\S"),
    "check_recognizes_the_daemon_and_names_a_driver": (
        ["check"], SUCCESS, r"127\.0\.0\.1:53\b.*muster|muster.*127\.0\.0\.1:53\b", r"\b(nft|ipvs|bpf)\b"),
    "unreachable_daemon": (["vips", "--address", "127.0.0.1:1"], FAILURE, r"127\.0\.0\.1:1\b", "systemctl"),
    "invalid_address": (["vips", "--address", "127.0.0.1:port"], USAGE, "--address"),
    "unknown_command": (["frobnicate"], USAGE, "frobnicate"),
    "misspelled_command": (["stats"], USAGE, r"\bstatus\b"),
    "option_before_its_command": (["--json", "vips"], USAGE, "--json"),
    "no_command_lists_the_commands": ([], USAGE, r"^ +trace +\S"),
}


@pytest.fixture(scope="module")
def cluster():
    web, echo = (json.loads((SOURCE / "examples" / name).read_text()) for name in ("web.json", "echo-udp.json"))
    web["healthChecks"][0]["timeoutSeconds"] = 20  # a task that stalls on a busy machine must stay healthy
    with Cluster([web, echo]) as cluster:
        wait_for_active_backends(cluster, 3)
        yield cluster


def expect(cluster, arguments, status, *patterns):
    done = cluster.muster(1, *arguments)
    output = done.stdout + done.stderr
    assert done.returncode == status, output
    for pattern in patterns:
        assert re.search(pattern, output, re.M), output


def web_backends(cluster):
    status, vips = cluster.muster_json(1, "vip", "web")
    return vips[0]["backends"] if status == SUCCESS else []


def wait_for_active_backends(cluster, count):
    wait_until(lambda: sum(backend["state"] == "in" for backend in web_backends(cluster)) == count,
               f"`muster vip` shows {count} active backends", detail=lambda: cluster.muster(1, "vip", "web"))


@pytest.mark.parametrize("name", COMMANDS)
def test_command_output(cluster, name):
    expect(cluster, *COMMANDS[name])


def test_vip_json_has_the_state_and_reason_of_each_backend(cluster):
    backends = web_backends(cluster)
    assert [backend["state"] for backend in backends] == ["in"] * 3
    assert "healthy" in backends[0]["why"]


def test_trace_of_a_udp_vip_leaves_the_connect_step_undecided(cluster):
    status, trace = cluster.muster_json(1, "trace", "echo.marathon:7000/udp")
    assert status == SUCCESS and trace["good"] is True and has_step(trace, "connect", None), trace


def test_records_json_without_matches_is_an_empty_list(cluster):
    assert cluster.muster_json(1, "records", "nothing-like-it")[1]["records"] == []


def test_default_address_is_metrics_listen(cluster):
    done = cluster.run(1, "env", "MUSTER_METRICS_LISTEN=127.0.0.1:2", MUSTER, "status")
    assert done.returncode == FAILURE and mentions(done.stderr, "127.0.0.1:2"), done


def test_commands_report_an_unreachable_host(cluster):
    before, = (backend for backend in web_backends(cluster) if backend["agent"] == "10.66.0.3")
    last_change = cluster.muster_json(1, "changes")[1]["changes"][0]["id"]
    with cluster.disconnected(3):
        wait_until(lambda: any(one["endpoint"] == before["endpoint"] and one["state"] == "out" and one["why"] != before["why"]
                               for one in web_backends(cluster)), "the host's backend is out, with a new reason")
        changes = [one for one in cluster.muster_json(1, "changes")[1]["changes"] if one["id"] > last_change]
        assert any(one["what"] == "left" and mentions(one["text"], before["endpoint"]) for one in changes), changes
        expect(cluster, ["members"], PROBLEM, r"^10\.66\.0\.3:61420 +host_down")
    wait_for_active_backends(cluster, 3)


class TestMesosDnsApi:
    """Port 8123, as seen from another node."""

    @staticmethod
    def fetch(cluster, host, path):
        output = cluster.output(2, "curl", "-s", "-w", " %{http_code}", "--resolve", f"{host}:8123:10.66.0.1", f"http://{host}:8123{path}")
        body, _, status = output.rpartition(" ")
        return int(status), body

    def test_service_lookup_by_address(self, cluster):
        status, body = self.fetch(cluster, "10.66.0.1", "/v1/services/_web._tcp.marathon.mesos")
        assert status == 200 and '"host":"web-' in body

    def test_host_lookup_by_a_cluster_name(self, cluster):
        status, body = self.fetch(cluster, "leader.mesos", "/v1/hosts/leader.mesos")
        assert status == 200 and '"host":"leader.mesos."' in body

    def test_foreign_host_header_is_refused(self, cluster):
        assert self.fetch(cluster, "evil.example", "/v1/enumerate")[0] == 421

    @pytest.mark.parametrize("path", ["/metrics", "/v1/status", "/v1/vips", "/"])
    def test_other_routes_are_not_served(self, cluster, path):
        assert self.fetch(cluster, "10.66.0.1", path)[0] == 404


def documented_metrics():
    """Returns the type of each metric in docs/reference/metrics.md."""
    return dict(re.findall(r"^\| `([a-z_]+)(?:\{[^`]*\})?` \| (\w+) \|", (SOURCE / "docs/reference/metrics.md").read_text(), re.M))


def test_manual_lists_exactly_the_exported_metrics(cluster):
    exported = dict(re.findall(r"^# TYPE (\S+) (\S+)$", cluster.scrape(1), re.M))
    conditional = set(re.findall(r"^\| `([a-z_]+).*†", (SOURCE / "docs/reference/metrics.md").read_text(), re.M))
    assert "muster_lb_vips" in exported
    assert exported.items() - documented_metrics().items() == set()
    assert documented_metrics().keys() - exported.keys() - conditional == set()


@pytest.mark.parametrize("file", ["grafana-dashboard.json", "alerts.yml"])
def test_only_documented_metrics_are_used(file):
    names = re.findall(r"\b(?:muster|process)_[a-z_]+", (SOURCE / "deploy" / file).read_text())
    assert {re.sub(r"_(bucket|sum|count)$", "", name) for name in names} - documented_metrics().keys() == set()


def manual_commands():
    """Returns the lines of the code blocks marked `sh node1`, by page."""
    pages = {page.name: "".join(re.findall(r"^```sh node1\n(.*?)^```", page.read_text(), re.M | re.S)).splitlines()
             for page in sorted((SOURCE / "docs").rglob("*.md"))}
    assert any(pages.values()), "the manual has no commands to run"
    return {name: lines for name, lines in pages.items() if lines}


@pytest.mark.parametrize("page", manual_commands())
def test_commands_in_the_manual_succeed(cluster, page):
    require_programs("dig")
    for line in manual_commands()[page]:
        cluster.run(1, "env", f"PATH={BUILD}:{os.environ['PATH']}", "sh", "-c", line, check=True)


def test_app_that_is_scaled_to_zero_has_no_vip(cluster):
    cluster.dev("scale", "/web", 0)
    try:
        wait_until(lambda: cluster.muster(1, "vip", "web").returncode == FAILURE and cluster.muster(1, "vip", "echo").returncode == SUCCESS)
    finally:
        cluster.dev("scale", "/web", 3)
    wait_for_active_backends(cluster, 3)


def test_trace_fails_until_the_daemon_restores_flushed_rules(cluster):
    def trace_passes():
        status, trace = cluster.muster_json(2, "trace", "web:80")
        return status == SUCCESS and has_step(trace, "kernel", True) and has_step(trace, "connect", True)

    cluster.wait_for_backends(3)
    wait_until(trace_passes, "node 2 serves the VIP and its name")
    cluster.run(2, "nft", "flush", "ruleset", check=True)
    status, trace = cluster.muster_json(2, "trace", "web:80")  # the daemon may already have restored the rules
    assert (status, has_step(trace, "kernel", False), has_step(trace, "kernel", True)) in ((PROBLEM, True, False), (SUCCESS, False, True)), trace
    wait_until(trace_passes)
