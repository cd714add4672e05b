"""A Mesos master for benchmarks that serves only /state: `python3 bench/polled_master.py PORT TASKS VIPS`.

It builds one response before it opens the port. It runs as a separate process, so that its CPU time is not measured.
"""
import http.server
import json
import sys

CLUSTER = "5c1b4e7e-0000-4000-8000-000000000001"
FRAMEWORK = f"{CLUSTER}-0000"
AGENTS = 100


def address(agent: int) -> str:
    return f"10.77.0.{agent + 1}"


def task(number: int, vips: int) -> dict[str, object]:
    """Task `number` of app `number mod vips`; each app has a VIP."""
    app = f"app{number % vips}"
    agent = number % AGENTS
    port = 31000 + number // AGENTS % 30000
    return {
        "id": f"{app}.{number}", "name": app, "framework_id": FRAMEWORK, "executor_id": "",
        "slave_id": f"{CLUSTER}-S{agent}", "state": "TASK_RUNNING", "role": "*",
        "resources": {"disk": 0.0, "mem": 32.0, "gpus": 0.0, "cpus": 0.1, "ports": f"[{port}-{port}]"},
        "statuses": [{
            "state": "TASK_RUNNING", "timestamp": 1700000000.0 + number,
            "container_status": {"container_id": {"value": f"c-{number}"}, "network_infos": [
                {"ip_addresses": [{"protocol": "IPv4", "ip_address": address(agent)}]}]}}],
        "discovery": {"visibility": "FRAMEWORK", "name": app, "ports": {"ports": [{
            "number": port, "name": "http", "protocol": "tcp",
            "labels": {"labels": [{"key": "VIP_0", "value": f"/{app}:80"}]}}]}},
    }


def state(tasks: int, vips: int, port: int) -> bytes:
    slaves = [{
        "id": f"{CLUSTER}-S{number}", "hostname": address(number), "port": 5051, "pid": f"slave(1)@{address(number)}:5051",
        "attributes": {}, "active": True, "registered_time": 1.0} for number in range(AGENTS)]
    framework = {"id": FRAMEWORK, "name": "marathon", "hostname": "marathon.mesos", "active": True, "connected": True,
                 "tasks": [], "unreachable_tasks": [], "completed_tasks": []}
    master = f"master@127.0.0.1:{port}"
    text = json.dumps({"version": "1.11.0", "id": CLUSTER, "pid": master, "leader": master, "hostname": "127.0.0.1",
                       "slaves": slaves, "recovered_slaves": [], "frameworks": [framework], "completed_frameworks": []})
    # A million tasks as objects would take several gigabytes.
    all_tasks = ", ".join(json.dumps(task(number, vips)) for number in range(tasks))
    return text.replace('"tasks": []', f'"tasks": [{all_tasks}]', 1).encode()


def main() -> None:
    port, tasks, vips = map(int, sys.argv[1:])
    body = state(tasks, vips, port)

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            if not self.path.endswith("/state"):
                self.send_error(404)
                return
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    print(f"{len(body)} bytes", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
