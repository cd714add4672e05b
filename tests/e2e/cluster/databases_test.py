"""examples/postgresql and examples/patroni, with Debian's PostgreSQL, Patroni and HAProxy. No acknowledged row may be lost."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import sys
import time

import pytest

from testkit import SOURCE, require_programs, run, skip, wait_until
from testkit.cluster import Cluster
from testkit.programs import background

MASTER = "10.66.0.250:5050"
AS_POSTGRES = "setpriv --reuid=postgres --regid=postgres --clear-groups"  # muster-dev ignores an app's user
# Prints each acknowledged row. It keeps its connection until that fails, and has no timeout on it.
WRITER = """
import psycopg2, sys, time, uuid
while True:
    try:
        connection = psycopg2.connect(sys.argv[1], user="postgres", connect_timeout=3)
        connection.autocommit = True
        while row := uuid.uuid4().hex:
            connection.cursor().execute("insert into written values (%s); select pg_sleep(0.1)", [row])
            print(row, flush=True)
    except psycopg2.Error:
        time.sleep(0.2)
"""


def example(path):
    return (SOURCE / "examples" / path).read_text()


def vip(name):
    return f"host={name}.marathon.l4lb.thisdcos.directory"


def query(cluster, node, target, statement):
    return cluster.output(node, "psql", "-XAt", f"{target} user=postgres connect_timeout=3", "-c", statement).split()


@pytest.fixture
def binaries(directory):
    found = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not found or run(sys.executable, "-c", "import psycopg2").returncode != 0:
        skip("PostgreSQL or psycopg2 is not installed (deploy/install-deps clients)")
    shutil.chown(directory, "postgres")
    return found[-1].parent


@contextlib.contextmanager
def writers(cluster, node, *targets):
    """Writes from a host process and a container before, during and after the block, and then looks for every acknowledged row."""
    def wait_for_progress():
        before = [len(log.read_text().split()) for log in logs]
        wait_until(lambda: all(len(log.read_text().split()) >= count + 10 for log, count in zip(logs, before)), "every client writes")

    logs = []
    wait_until(lambda: query(cluster, node, targets[0], "create table written (id text)"), "the database accepts writes")
    with contextlib.ExitStack() as stack:
        for target in targets:
            for place in ([], ["--container"]):
                logs.append(cluster.directory / f"writer{len(logs)}")
                stack.enter_context(background(cluster.dev_path, "exec", "--name", cluster.name, node, *place, "--", sys.executable, "-c", WRITER,
                                               target, stdout=stack.enter_context(logs[-1].open("w"))))
        wait_for_progress()
        yield
        wait_for_progress()
    acknowledged = {row for log in logs for row in log.read_text().split()}
    assert acknowledged - set(query(cluster, node, targets[0], "select id from written")) == set()


def fence(task, data):
    """Stands in for storage that locks the old host out: its server stops writing, and has no chance to shut down."""
    os.kill(task["pid"], signal.SIGSTOP)
    for child in run("pgrep", "--parent", task["pid"], check=True).stdout.split():
        os.kill(int(child), signal.SIGKILL)
    (data / "postmaster.pid").unlink()  # on another host, the process in this file would not exist


def test_postgresql_moves_with_its_volume(directory, binaries):
    data = directory / "pg"
    run(*AS_POSTGRES.split(), binaries / "initdb", "--no-sync", "--auth=trust", "--locale=C", data, cwd="/", check=True)
    (data / "pg_hba.conf").write_text("host all all all trust\n")
    (data / "postgresql.auto.conf").write_text("dynamic_shared_memory_type = mmap\n")  # a killed server would leave files in /dev/shm
    app = json.loads(example("postgresql/db.json").replace("/usr/lib/postgresql/15/bin", str(binaries)))
    app["cmd"] = app["cmd"].replace("exec", f"exec unshare --ipc {AS_POSTGRES}").replace("data/pg", str(data))
    app["unreachableStrategy"]["inactiveAfterSeconds"] = 0
    with Cluster([app]) as cluster:
        old, = cluster.tasks("/db")
        dead = int(old["node"].removeprefix("node"))
        node = dead % 3 + 1
        with writers(cluster, node, vip("db")):
            cluster.dev("cut", dead)
            fence(old, data)
            wait_until(lambda: cluster.get(node, "/v1/tasks")[0]["host_down"], "gossip notices the dead host")
            time.sleep(2)  # Mesos takes much longer
            cluster.inject_faults(MASTER, {"fault": "agent", "act": "unreachable", "node": dead}, via=node)
        assert cluster.tasks("/db")[-1]["node"] != old["node"]
        assert f"to task {old['task']}" in cluster.muster(node, "changes").stdout


def test_clients_follow_a_patroni_switchover(directory, binaries):
    require_programs("dig", "etcd", "haproxy", "patroni")
    for node in (1, 2, 3):
        (directory / f"node{node}.yml").write_text(json.dumps({
            "scope": "pg", "name": f"node{node}", "etcd3": {"host": "10.66.0.1:2379"},
            "restapi": {"listen": "0.0.0.0:31808", "connect_address": f"10.66.0.{node}:31808"},
            "bootstrap": {"dcs": {"loop_wait": 2}, "initdb": ["no-sync", {"locale": "C"}]},
            "postgresql": {"listen": "0.0.0.0:31432", "connect_address": f"10.66.0.{node}:31432", "bin_dir": str(binaries),
                           "data_dir": f"{directory}/data{node}", "pgpass": f"{directory}/pgpass{node}",
                           "parameters": {"unix_socket_directories": "", "dynamic_shared_memory_type": "mmap"},
                           "pg_hba": ["host all,replication all all trust"],
                           "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}}}}))
    (directory / "pg-router.cfg").write_text(example("patroni/pg-router.cfg"))
    patroni = json.loads(example("patroni/pg.json").replace("exec", f"exec unshare --ipc {AS_POSTGRES}")
                         .replace("/etc/patroni/config", f"{directory}/$(hostname)"))
    router = json.loads(example("patroni/pg-router.json").replace("/etc", str(directory)))
    etcd = ("etcd", f"--data-dir={directory}/etcd", "--listen-client-urls=http://10.66.0.1:2379", "--advertise-client-urls=http://10.66.0.1:2379")
    with Cluster([patroni | {"instances": 0}, router]) as cluster, cluster.background(1, *etcd):
        def servers(target):
            return {address for _ in range(10) for address in query(cluster, 1, target, "select inet_server_addr()") or ["failed"]}

        def wait_for_roles(primary):
            replicas = {f"10.66.0.{node}" for node in cluster.nodes} - {primary}
            wait_until(lambda: servers(libpq) == servers(vip("rw")) == {primary} and servers(vip("ro")) == replicas, f"only {primary} gets writes",
                       detail=lambda: [servers(target) for target in (libpq, vip("rw"), vip("ro"))])
            wait_until(lambda: query(cluster, 1, libpq, "select state from pg_stat_replication") == ["streaming"] * 2, "both replicas stream")
            return min(replicas)

        cluster.dev("scale", "/pg", patroni["instances"])
        wait_until(lambda: len(cluster.sh(1, "dig +short pg.marathon.mesos").split()) == 3, "DNS lists all instances")
        libpq = cluster.sh(1, example("patroni/libpq.env") + "echo host=$PGHOST port=$PGPORT target_session_attrs=$PGTARGETSESSIONATTRS").strip()
        old, = wait_until(lambda: query(cluster, 1, libpq, "select inet_server_addr()"), "Patroni elects a primary")
        new = wait_for_roles(old)
        with writers(cluster, 2, libpq, vip("rw")):
            request = json.dumps({"leader": f"node{old[-1]}", "candidate": f"node{new[-1]}"})
            cluster.run(1, "curl", "-sS", "--fail-with-body", "-d", request, f"http://{old}:31808/switchover", check=True)
            wait_for_roles(new)
        wait_until(lambda: cluster.muster(1, "apps").returncode == 0, "all apps are ok")
