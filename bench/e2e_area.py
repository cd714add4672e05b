"""From a task's start to its VIP in the kernel of every one of sixty nodes."""
import time

import verdict
from testkit.cluster import app as make_app
from testkit.debug_cluster import BENCHMARK_NODES, KERNEL_UPDATED, DebugCluster

ROWS = ["e2e.vip"]


def run(bench):
    bench.build("muster", "muster-dev")
    app = make_app("/fresh", 0)
    times = []
    with DebugCluster(bench.build_dir, [make_app("/web", 3), app], nodes=bench.size(BENCHMARK_NODES, 7)) as cluster:
        cluster.settle()
        time.sleep(3)
        for round_ in range(bench.rounds):
            begun = time.time()
            cluster("scale", "/fresh", 1)
            time.sleep(2)
            seen = cluster.when(KERNEL_UPDATED, begun)
            bench.note(f"round {round_ + 1}: {len(seen)} nodes, last after {max(seen.values()):.3f} s")
            times += list(seen.values()) + [9.9] * (cluster.nodes - len(seen))
            answered = cluster.on(7, "curl", "-s", "-m", "5", "-o", "/dev/null", "-w", "%{http_code}",
                                  "http://fresh.marathon.l4lb.thisdcos.directory/")
            if answered != "200":
                times.append(9.9)
            cluster("scale", "/fresh", 0)
            time.sleep(bench.size(3, 0))
    samples = times.copy()
    times.sort()
    p99 = times[min(len(times) - 1, int(len(times) * 0.99))]
    return [Row("e2e.vip", "from scaling an app to its new VIP in every kernel, including task startup, "
                "p50 / p99 / max",
                f"{times[len(times) // 2]:.3f} / {p99:.3f} / {times[-1]:.3f} s", "0.4 s", p99, 0.4,
                samples=samples, quantile=verdict.P99)]
