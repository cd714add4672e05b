"""From a task's start to its VIP in the kernel of every one of sixty nodes."""
import time

import verdict
from testkit.cluster import app as make_app
from testkit.debug_cluster import BENCHMARK_NODES, KERNEL_UPDATED, DebugCluster

ROWS = ["e2e.vip"]
NOT_SEEN = 9.9  # seconds recorded for a node without the VIP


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
            times += list(seen.values()) + [NOT_SEEN] * (cluster.nodes - len(seen))
            answered = cluster.on(7, "curl", "-s", "-m", "5", "-o", "/dev/null", "-w", "%{http_code}",
                                  "http://fresh.marathon.l4lb.thisdcos.directory/")
            if answered != "200":
                times.append(NOT_SEEN)
            cluster("scale", "/fresh", 0)
            time.sleep(bench.size(3, 0))
    samples = times.copy()
    times.sort()
    p99 = times[min(len(times) - 1, int(len(times) * 0.99))]
    return [Row("e2e.vip", "from scaling an app to its new VIP in every kernel, including task startup, p99",
                f"{p99:.3f} s", "-", p99, samples=samples, quantile=verdict.P99,
                details=f"p50 {times[len(times) // 2]:.3f} s, max {times[-1]:.3f} s",
                failure="a node did not serve the VIP" if NOT_SEEN in times else "")]
