"""A Mesos master for benchmarks that serves only /state: `python3 bench/polled_master.py PORT TASKS VIPS`.

It builds one response before it opens the port. It runs as a separate process, so that its CPU time is not measured.
Each SIGUSR1 adds an app with the next VIP of NEW_VIPS. The master prints a line whenever a response is ready.
"""
import itertools
import json
import pathlib
import signal
import sys
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))
from testkit import mesos  # noqa: E402

AGENTS = 100
NEW_VIPS = [("11.183.147.118", 80), ("11.83.184.143", 80)]  # /new0:80 and /new1:80; the address is a hash of the name
NEW_BACKEND = (f"10.77.0.{AGENTS}", 30999)  # on the last agent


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


def with_new_app(body: bytes, number: int) -> bytes:
    """Appends an app whose only task serves NEW_VIPS[number] at NEW_BACKEND. It sorts after all other apps."""
    new = mesos.task(f"new{number}.0", [mesos.port(NEW_BACKEND[1], f"/new{number}:80")], NEW_BACKEND[0], agent=AGENTS - 1)
    end = b'], "unreachable_tasks"'
    return body.replace(end, b", " + json.dumps(new).encode() + end, 1)


def main() -> None:
    port, tasks, vips = map(int, sys.argv[1:])
    body = state(tasks, vips, port)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    with mesos.StubMaster(lambda: body, ("127.0.0.1", port)):
        for number in itertools.count():
            print(f"{len(body)} bytes", flush=True)
            signal.sigwait([signal.SIGUSR1])
            body = with_new_app(body, number)


if __name__ == "__main__":
    main()
