"""What following a Mesos master costs: taking in its state, its events, and the master's own share."""
import json
import statistics
import subprocess

import verdict

ROWS = ["mesos.state.time", "mesos.state.memory", "mesos.pause", "mesos.event", "mesos.event.worst",
        "mesos.floor", "mesos.stream.time", "mesos.small", "mesos.bytes.1", "mesos.bytes.10",
        "mesos.bytes.1000"]
SIZES = (1_000, 10_000, 100_000)
TURNS = 3  # per round; page faults in a VM can triple a single run
HEARTBEAT = 20 + 3 + 6  # the record, its RecordIO length and its HTTP chunk; every 15 s
EVENT = 600  # a TASK_UPDATED as recorded
PER_MINUTE = 100  # events of a busy cluster, for the comparison on paper


def once(program, tasks, what):
    done = subprocess.run([str(program), str(tasks), what], check=True, capture_output=True, text=True)
    return json.loads(done.stdout)


def medians(made):
    return {key: statistics.median(one[key] for one in made) for key in made[0]}


def amount(octets):
    for unit in ("B", "kB", "MB", "GB"):
        if octets < 1000 or unit == "GB":
            return f"{octets:.3g} {unit}"
        octets /= 1000


def bytes_on_paper(state_octets):
    """What masters send a minute at 100,000 tasks, apart from a first snapshot each.

    muster: the publisher's and the standby's stream; a single node has one. Mesos-DNS, as it comes
    (refreshSeconds 60), on every node: each a whole /state. dcos-net's nodes ask their own agents
    instead, and its masters' own listeners hold a stream each, as muster's observers do.
    """
    stream = 4 * HEARTBEAT + PER_MINUTE * EVENT
    for nodes in (1, 10, 1000):
        ours = min(nodes, 2) * stream
        theirs = nodes * state_octets
        yield Row(f"mesos.bytes.{nodes}", f"master traffic per minute, {nodes} nodes, {PER_MINUTE} events "
                  f"(calculated; polling /state from every node would take {amount(theirs)})", amount(ours), "-", ours)


def run(bench):
    bench.build("mesos_state_bench")
    program = bench.build_dir / "mesos" / "mesos_state_bench"
    # The cases alternate. Each run is a separate process, so that it has its own peak memory.
    runs = {case: [] for case in [*((tasks, "v0") for tasks in SIZES), (100_000, "floor"), (100_000, "v1")]}
    for _ in range(bench.size(bench.rounds * TURNS, 1)):
        for (tasks, what), made in runs.items():
            made.append(once(program, bench.size(tasks, tasks // 10), what))

    def samples(what, *keys, scale=1):
        return [sum(run[key] for key in keys) * scale for run in runs[100_000, what]]

    def parse_row(row_id, figure, what):
        own, baseline = samples(what, "parse_s", "take_s"), samples("floor", "parse_cpu_s")
        ratios = verdict.ratios(own, baseline)
        return Row(row_id, figure, f"{statistics.median(own):.3f} s", f"{statistics.median(baseline):.3f} s",
                   statistics.median(ratios), baseline="simdjson alone", samples=ratios)

    v0 = {}
    for tasks in SIZES:
        v0[tasks] = one = medians(runs[tasks, "v0"])
        bench.note(f"/state of {tasks} tasks, {amount(one['octets'])}: parse {one['parse_s']:.4f} s "
                   f"({one['parse_cpu_s']:.4f} s of CPU), apply {one['take_s'] * 1000:.3f} ms, peak "
                   f"{one['peak_mb']:.0f} MB, event {one['event_us']:.1f} us, worst {one['worst_event_us']:.0f} us")
    large, small = v0[100_000], v0[1_000]
    stream, floor = medians(runs[100_000, "v1"]), medians(runs[100_000, "floor"])
    cpu_ratios = verdict.ratios(samples("v0", "parse_cpu_s"), samples("floor", "parse_cpu_s"))
    size = amount(large["octets"])
    return [
        parse_row("mesos.state.time", f"parsing /state, 100,000 tasks ({size})", "v0"),
        Row("mesos.state.memory", "peak memory, including the JSON text", f"{large['peak_mb']:.0f} MB",
            "-", large["peak_mb"], samples=samples("v0", "peak_mb")),
        Row("mesos.pause", "time on the control thread", f"{large['take_s'] * 1000:.2f} ms", "-",
            large["take_s"] * 1000, samples=samples("v0", "take_s", scale=1000)),
        Row("mesos.event", "one event at 100,000 tasks", f"{large['event_us']:.1f} us", "-",
            large["event_us"], samples=samples("v0", "event_us")),
        Row("mesos.event.worst", "the slowest of 10,000 events (depends on machine load)",
            f"{large['worst_event_us']:.0f} us", "-", large["worst_event_us"]),
        Row("mesos.floor", "parsing CPU, versus simdjson alone", f"{large['parse_cpu_s']:.3f} s",
            f"{floor['parse_cpu_s']:.3f} s", statistics.median(cpu_ratios),
            baseline="simdjson alone", samples=cpu_ratios),
        parse_row("mesos.stream.time", f"parsing SUBSCRIBED, 100,000 tasks ({amount(stream['octets'])})", "v1"),
        Row("mesos.small", "parsing /state, 1,000 tasks", f"{(small['parse_s'] + small['take_s']) * 1000:.2f} ms",
            "-", small["parse_s"] + small["take_s"]),
        *bytes_on_paper(large["octets"]),
    ]
