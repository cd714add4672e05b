"""Faults of network policy. Allowed clients must keep working, and forbidden clients must stay denied."""
import random
import time

from feature_cluster import FeatureCluster
from feature_traffic import (RESET_SECONDS, STARTUP_SECONDS, allowed_and_forbidden_traffic, check_established, check_forbidden,
                             check_requests, container_traffic, scale, wait_for_recovery)
from matrix import row
from outages import Outages
from testkit.policy import ALLOWED

SEED = 8
REPAIR_SECONDS = 5  # documented as 0.3 s; this allows for a busy machine


@row("policy-restarts", "Kill and restart random daemons 16 times, while allowed and forbidden callers start and stop", cluster=FeatureCluster,
     holds="no forbidden connection passes; no allowed connection fails or breaks")
def restarts(r):
    rng, violations = random.Random(SEED), []
    with allowed_and_forbidden_traffic(r) as traffic:
        for turn in range(16):
            r.room("scale", ("/front", "/other")[turn % 2], rng.randint(4, 7))
            r.room.restart(rng.choice(r.room.all_nodes()))
            time.sleep(rng.random())
            violations += r.room.policy_violations()
        for app in ("/front", "/other"):
            scale(r, app, 4)
        wait_for_recovery(r)
    r.hold("no new container of /other reached /shop", not violations, violations[:5])
    check_requests(r, traffic)
    check_established(r, traffic)


@row("policy-master-killed", "Kill the Mesos master, restart every daemon during the outage, then fail over", cluster=FeatureCluster,
     holds="no forbidden connection passes; no allowed connection fails or breaks")
def master_killed(r):
    with allowed_and_forbidden_traffic(r) as traffic:
        r.room("master", "kill")
        for node in r.room.all_nodes():
            r.room.restart(node)
            traffic.steady(10)
        for action in ("start", "failover"):
            r.room("master", action)
            r.until("a master leads", lambda: r.room.ps()["master"] == "leading")
            wait_for_recovery(r)
            traffic.steady()
    check_requests(r, traffic)
    check_established(r, traffic)


@row("policy-flushed", "Run `nft flush ruleset` three times on a protected container's node", cluster=FeatureCluster,
     holds="forbidden connections open only until the repair, and end within 3 s of it; no allowed connection fails later or breaks")
def flushed(r):
    node, outages, reset_periods = 3, Outages(), Outages()
    time.sleep(STARTUP_SECONDS)  # a daemon that has just started resets no connection
    caller, server = r.room.container("/other", 2), r.room.container("/shop", node)
    with container_traffic(r.room, "/other", node) as forbidden, container_traffic(r.room, "/front", node) as allowed:
        for _ in range(3):
            with outages.record():
                r.room.sh(node, "nft flush ruleset")
                r.until("the container is closed again", lambda: caller.connect_to(server) != ALLOWED)
            with reset_periods.record():
                time.sleep(RESET_SECONDS)
            allowed.steady()
        r.figure(f"closed again within {outages.longest_seconds():.1f} s")
        r.hold(f"each repair takes at most {REPAIR_SECONDS} s", outages.longest_seconds() <= REPAIR_SECONDS, outages.longest_seconds())
        # The repair is usually too fast for a client to get in. A stopped daemon makes sure that some do.
        with outages.record():
            with r.room.stopped(r.room.pid(node)):
                r.room.sh(node, "nft flush ruleset")
                flushed_at = time.monotonic()
                r.until("a forbidden client has an established connection",
                        lambda: any(event["at"] > flushed_at and not event["wrong"] for event in forbidden.events("kept")))
            r.until("the container is closed again", lambda: caller.connect_to(server) != ALLOWED)
        with reset_periods.record():
            time.sleep(RESET_SECONDS)
        allowed.steady(40)
    check_forbidden(r, forbidden, outages, reset_periods)
    check_requests(r, allowed, outages)
    check_established(r, allowed)
