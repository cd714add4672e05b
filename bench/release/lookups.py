"""The workload of getaddrinfo() on a host whose resolv.conf lists muster and two fallback servers."""
import contextlib
import pathlib
from collections.abc import Iterator
from typing import Any

from one_daemon import READY, Daemon
from release.workloads import MASTER, SERVER_CPU, Sampler, node
from testkit import run, wait_until
from testkit.mesos_stream import StreamingMaster
from testkit.namespaces import ip

FALLBACKS = ("10.77.0.53", "10.77.0.54")
COMPILERS = {"glibc": ["cc"], "musl": ["musl-gcc", "-static"]}
NAME, TASKS = "app0.marathon.mesos.", 10
LOOKUPS = 2000  # per sample


def with_resolv_conf(program: pathlib.Path, directory: pathlib.Path) -> pathlib.Path:
    """Returns a script that runs `program` with the resolv.conf in `directory`."""
    script = directory / f"{program.name}.sh"
    script.write_text(f"#!/usr/bin/env -S unshare --mount sh -e\nmount --bind '{directory}/resolv.conf' /etc/resolv.conf\n"
                      f"exec taskset -c {SERVER_CPU} '{program}' \"$@\"\n")
    script.chmod(0o755)
    return script


@contextlib.contextmanager
def getaddrinfo(bench: Any, programs: pathlib.Path) -> Iterator[Sampler]:
    """The client shares a core with the daemon, so that a lookup's duration includes the work of both. Queries to the fallbacks leave
    the host and get no response."""
    with node() as (namespace, directory), contextlib.closing(StreamingMaster(MASTER, TASKS, TASKS)):
        ip(*(f"neighbor add {address} lladdr 02:00:00:00:00:53 dev v0" for address in FALLBACKS))
        (directory / "resolv.conf").write_text("".join(f"nameserver {address}\n" for address in ("127.0.0.1", *FALLBACKS)))
        for library, compiler in COMPILERS.items():
            run(*compiler, "-O2", "-o", directory / library, pathlib.Path(__file__).with_name("getaddrinfo.c"), check=True)
        clients = {library: with_resolv_conf(directory / library, directory) for library in COMPILERS}

        def sample() -> dict[str, float]:
            with namespace.entered():
                return {library: float(run(client, NAME, bench.size(LOOKUPS, 20), check=True).stdout) for library, client in clients.items()}

        daemon = Daemon(with_resolv_conf(programs / "muster", directory), directory, upstreams=FALLBACKS)
        try:
            daemon.until(READY)
            if programs == bench.build_dir:
                wait_until(lambda: "inet muster_dns" in run("nft", "list", "tables").stdout, "the rules for musl exist")
            yield sample
        finally:
            daemon.end()
