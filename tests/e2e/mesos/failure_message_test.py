"""The messages of failed tasks reach the API and the commands without their secrets."""

import json

from testkit import MUSTER, mesos, run
from testkit.daemon import Daemon
from testkit.mesos_stream import StreamingMaster, task, value

CONFIG = ('mesos.masters = "http://127.0.0.1:5050"\nnode.address = "127.0.0.1"\nlb.enabled = false\ndns.enabled = false\n'
          'state.directory = ""\ncontrol.socket = ""\n')
# One for each app. The last one is so long that its middle, which starts inside the password, is omitted.
MESSAGES = ("Failed to fetch 'https://ci:s3cr3t@repo.example.org/app.tgz': status 401",
            "Failed to fetch https://bucket.example.org/app.tgz?sig=s3cr3t\nstatus 403",
            f"{'Failed. ' * 8}https://ci:{'s3cr3t' * 40}@long.example.org/app.tgz: status 404")
REMAINS = ("repo.example.org/app.tgz", "status 401", "bucket.example.org/app.tgz", "status 403", "long.example.org/app.tgz", "status 404")
TASKS_PER_APP = 100


def test_api_and_commands_show_the_cause_but_no_secret(namespaces, directory):
    tasks = [task(number, len(MESSAGES)) for number in range(len(MESSAGES) * TASKS_PER_APP)]
    with StreamingMaster(("127.0.0.1", 5050), tasks) as master, Daemon(directory) as daemon:
        daemon.start(CONFIG)
        daemon.wait_until(lambda: len(daemon.get("/v1/apps")) == len(MESSAGES))
        running = iter(tasks)

        def fail_one_task_per_app():
            for message, failed in zip(MESSAGES, running):
                status = {**failed["statuses"][0], "state": "TASK_FAILED", "message": message}
                master.publish({"type": "TASK_UPDATED",
                                "task_updated": {"framework_id": value(mesos.FRAMEWORK_ID), "status": status, "state": "TASK_FAILED"}})
            return all("TASK_FAILED" in json.dumps(app) for app in daemon.get("/v1/apps"))

        daemon.wait_until(fail_one_task_per_app, "the apps are in a crash loop", interval=1)

        apps = json.dumps(daemon.get("/v1/apps"))
        for output in (apps, run(MUSTER, "apps").stdout, run(MUSTER, "debug", "--output", "-", check=True).stdout, daemon.log()):
            assert "s3cr3t" not in output
        assert [text for text in REMAINS if text not in apps] == []
