"""Clusters of different shapes, as the documents of a Mesos master and of Marathon.

The apps are app0, app1 and so on. Lookups ask for app7, whose size is independent of the others. The first and the last app share
the VIP `shared`. Every Mesos agent has about 100 backends, so a larger cluster has more agents.
"""
import collections
import dataclasses
import ipaddress
import json
import random
import uuid
from collections.abc import Iterator

from testkit import mesos
from testkit.mesos import Json
from testkit.mesos_stream import subscribed, value

QUERIED_APP = 7
MIN_APPS = 12
BACKENDS_PER_AGENT = 100
FIRST_HOST_PORT = 20_000  # below the ephemeral ports
ROUTE_INTERVAL, BACKENDS_PER_ROUTE = 10, 1_000  # every tenth app has an ingress route, up to a number that grows with the cluster
ALIAS_BYTES = 50  # of a route's additional host name
MAX_GROUPS = 1_000  # of network policy
CONTAINER_NETWORK = ipaddress.IPv4Network("9.128.0.0/12")
ID_FORMS = {"marathon": "{app}.instance-{uuid}._app.1", "old-marathon": "{app}.{uuid}", "numbered": "{app}.{number}", "uuid": "{uuid}"}
UUID_TICKS = 0x01EE_0000_0000_0000  # a time in 2023, in the format of a version 1 UUID
STARTED, CHECKED = "2023-06-01T00:00:00.000Z", "2024-01-01T00:00:00.000Z"


@dataclasses.dataclass(frozen=True)
class Shape:
    backends: int = 100_000
    tasks_per_app: int = 10
    vips_per_task: int = 1
    queried_tasks: int = 10
    queried_vips: int = 1  # per task
    id_form: str = "marathon"
    label_bytes: int = 0
    frameworks: int = 1
    marathon: bool = False  # it checks the health of the first framework's tasks
    policy: bool = False

    @staticmethod
    def draw(seed: int, backends: int) -> "Shape":
        """A cluster of a tenth of the size still has room for MIN_APPS such apps."""
        rng = random.Random(seed)

        def app_size(max_backends: int, task_counts: list[int]) -> tuple[int, int]:
            vips = rng.choice([count for count in (1, 1, 2, 10, 100) if count == 1 or count * task_counts[0] <= max_backends])
            return rng.choice([count for count in task_counts if count == task_counts[0] or count * vips <= max_backends]), vips

        marathon = rng.random() < 0.5
        return Shape(backends, *app_size(backends // 20 // MIN_APPS, [3, 10, 30, 400]), *app_size(backends // 20, [1, 10, 50, 500, 5_000]),
                     id_form=rng.choice([form for form in ID_FORMS if "marathon" in form or not marathon]),
                     label_bytes=rng.choice([0, 100, 1_000]), frameworks=rng.choice([1, 3, 100]), marathon=marathon, policy=rng.random() < 0.5)


@dataclasses.dataclass(slots=True)
class Task:
    id: str
    app: int
    number: int
    agent: int
    ports: range


def agent_address(agent: int) -> str:
    return f"10.77.{agent // 250}.{agent % 250 + 1}"


def framework_id(framework: int) -> str:
    return f"{mesos.CLUSTER_ID}-{framework:04}"


class Cluster:
    def __init__(self, shape: Shape) -> None:
        self.shape = shape
        other_apps = (shape.backends - shape.queried_tasks * shape.queried_vips) // (shape.tasks_per_app * shape.vips_per_task)
        self.apps: list[list[Task]] = [[] for _ in range(max(MIN_APPS, other_apps + 1))]
        self.agents = max(MIN_APPS, shape.backends // BACKENDS_PER_AGENT)
        rng, used_ports, number = random.Random(0), collections.Counter[int](), 0
        for app, tasks in enumerate(self.apps):
            count, vips = (shape.queried_tasks, shape.queried_vips) if app == QUERIED_APP else (shape.tasks_per_app, shape.vips_per_task)
            for _ in range(count):
                agent = number % self.agents
                first_port = FIRST_HOST_PORT + used_ports[agent]
                tasks.append(Task(self._task_id(app, number, rng), app, number, agent, range(first_port, first_port + vips)))
                used_ports[agent] += vips
                number += 1
        self.backends = used_ports.total()
        self.host_ports = range(FIRST_HOST_PORT, FIRST_HOST_PORT + max(used_ports.values()))

    def _task_id(self, app: int, number: int, rng: random.Random) -> str:
        ticks = UUID_TICKS + number
        time_based = uuid.UUID(fields=(ticks & 0xFFFF_FFFF, ticks >> 32 & 0xFFFF, ticks >> 48, 0, 0, rng.getrandbits(48)), version=1)
        unique = time_based if "marathon" in self.shape.id_form else uuid.UUID(int=rng.getrandbits(128), version=4)
        return ID_FORMS[self.shape.id_form].format(app=f"app{app}", uuid=unique, number=number)

    def tasks(self) -> Iterator[Task]:
        return (task for tasks in self.apps for task in tasks)

    def framework_of(self, app: int) -> int:
        """Framework 0 is named marathon, and has the apps that lookups ask for."""
        return 0 if app in (0, QUERIED_APP, len(self.apps) - 1) else app % self.shape.frameworks

    def _labels(self, app: int) -> dict[str, str]:
        """The daemon stores only the labels of the ingress, so an app with a route has long ones too."""
        labels = {"DESCRIPTION": "x" * self.shape.label_bytes} if self.shape.label_bytes else {}
        if app == QUERIED_APP or (app % ROUTE_INTERVAL == 0 and app // ROUTE_INTERVAL <= self.shape.backends // BACKENDS_PER_ROUTE):
            aliases = [f"{number}.app{app}.example.org".rjust(ALIAS_BYTES, "x") for number in range(self.shape.label_bytes // ALIAS_BYTES)]
            labels |= {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": ",".join([f"app{app}.example.org", *aliases])}
        return labels

    def mesos_task(self, task: Task) -> Json:
        name = f"app{task.app}"
        vip = "shared" if task.app in (0, len(self.apps) - 1) else name
        ports = [mesos.port(port, f"/{vip}:{80 + index}", name=f"p{index}") for index, port in enumerate(task.ports)]
        ids = {"task_id": value(task.id), "agent_id": value(mesos.agent_id(task.agent))}
        document = {"name": name, **ids, "framework_id": value(framework_id(self.framework_of(task.app))), "state": "TASK_RUNNING",
                    "resources": [{"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": task.ports[0], "end": task.ports[-1]}]}}],
                    "statuses": [mesos.status(agent_address(task.agent), **ids, timestamp=1.7e9)],
                    "labels": {"labels": mesos.labels(self._labels(task.app))},
                    "discovery": {"visibility": "FRAMEWORK", "name": name, "ports": {"ports": ports}}}
        # The containers do not exist. The daemon would look for those of its own node, and commands would wait for the queried app's.
        if self.shape.policy and task.agent != 0 and task.app != QUERIED_APP:
            self._attach_to_overlay(document, task)
        return document

    @staticmethod
    def _attach_to_overlay(document: Json, task: Task) -> None:
        labels = {"MUSTER_GROUP": f"group{task.app % MAX_GROUPS}", "MUSTER_ALLOW": f"group{(task.app + 1) % MAX_GROUPS}:80,@edge"}
        mappings = [{"host_port": port, "container_port": port, "protocol": "tcp"} for port in task.ports]
        document["container"] = {"type": "MESOS", "network_infos": [{"name": "dcos", "labels": {"labels": mesos.labels(labels)}, "port_mappings": mappings}]}
        address = str(CONTAINER_NETWORK[task.number + 1])
        document["statuses"][0]["container_status"] = {"network_infos": [{"name": "dcos", "ip_addresses": [{"ip_address": address}]}]}

    def first_event(self, more_tasks: list[Json]) -> bytes:
        """Returns the master's SUBSCRIBED event. It encodes one task at a time, because all of them as objects would take a gigabyte."""
        event = json.loads(subscribed([], map(agent_address, range(self.agents))))
        frameworks = event["subscribed"]["get_state"]["get_frameworks"]["frameworks"]
        frameworks += [frameworks[0] | {"framework_info": {"user": "root", "name": f"scheduler{number}", "id": value(framework_id(number))}}
                       for number in range(1, self.shape.frameworks)]
        tasks = [*(json.dumps(self.mesos_task(task)) for task in self.tasks()), *map(json.dumps, more_tasks)]
        return json.dumps(event).replace('"tasks": []', f'"tasks": [{",".join(tasks)}]', 1).encode()

    def marathon_apps(self) -> dict[str, str]:
        """Returns the JSON document of each app by ID. Every task passes its health check."""
        result = {"alive": True, "consecutiveFailures": 0, "firstSuccess": CHECKED, "lastSuccess": CHECKED}
        return {f"/app{app}": json.dumps({
            "id": f"/app{app}", "version": STARTED, "instances": len(tasks), "labels": self._labels(app), "deployments": [],
            "healthChecks": [{"protocol": "TCP", "portIndex": 0}], "portDefinitions": [{"port": 0}] * len(tasks[0].ports),
            "tasks": [{"id": task.id, "state": "TASK_RUNNING", "stagedAt": STARTED, "startedAt": STARTED, "version": STARTED,
                       "healthCheckResults": [result]} for task in tasks]})
            for app, tasks in enumerate(self.apps) if self.framework_of(app) == 0}
