"""A Mesos master for benchmarks that serves only /state: `python3 bench/polled_master.py PORT TASKS VIPS`.

It builds one response before it opens the port. It runs as a separate process, so that its CPU time is not measured.
"""
import json
import pathlib
import signal
import sys
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))
from testkit import mesos  # noqa: E402

AGENTS = 100


def address(agent: int) -> str:
    return f"10.77.0.{agent + 1}"


def task(number: int, vips: int) -> Any:
    """Returns task `number` of app `number % vips`. Each app has a VIP."""
    app, agent = f"app{number % vips}", number % AGENTS
    port = 31000 + number // AGENTS % 30000
    status = mesos.status(address(agent), timestamp=1700000000.0 + number)
    status["container_status"]["container_id"] = {"value": f"c-{number}"}
    result = mesos.task(f"{app}.{number}", [mesos.port(port, f"/{app}:80")], agent=agent, statuses=[status])
    result["resources"]["gpus"] = 0.0
    return result


def state(tasks: int, vips: int, port: int) -> bytes:
    text = json.dumps(mesos.state([mesos.agent(address(number), number) for number in range(AGENTS)], master=f"127.0.0.1:{port}"))
    # A million tasks as objects would take several gigabytes.
    all_tasks = ", ".join(json.dumps(task(number, vips)) for number in range(tasks))
    return text.replace('"tasks": []', f'"tasks": [{all_tasks}]', 1).encode()


def main() -> None:
    port, tasks, vips = map(int, sys.argv[1:])
    body = state(tasks, vips, port)
    with mesos.StubMaster(body, ("127.0.0.1", port)):
        print(f"{len(body)} bytes", flush=True)
        signal.pause()


if __name__ == "__main__":
    main()
