"""Short sequences that once revealed a fault. They stay after the fix, as regression tests."""

from .sequences import parse

FIXED_SEQUENCES = {
    # The workers may reject the observer only after a while. The further deployments reveal that.
    "agents-replaced-together": parse("replace-all-agents:together deploy:shop deploy:api"),
    "agents-replaced-while-workers-stopped": parse("replace-all-agents:workers-stopped"),
    "outage-with-new-agents": parse("full-outage:new-agents deploy:shop deploy:api deploy:shop deploy:api"),
    "agent-missing-after-rack-outage": parse("rack-outage:agent-missing"),
    "old-app-stops-slowly": parse("rename:shop:slow"),
    "suspended-app-starts-slowly": parse("blue-green:shop:fast blue-green:shop:fast"),
    "app-deleted-while-edge-daemon-stopped": parse("rename:shop:unseen"),
    "egress-filter-for-users": parse("filter-egress:2"),
    "wrong-labels": parse("mislabel"),
    "public-port-moves": parse("change-ports:shop:admin+http change-ports:shop:http"),
    # The second operation of each pair moves the route to the app whose ID sorts first.
    "blue-green-in-both-orders": parse("blue-green:shop:slow blue-green:shop:slow roll-back:shop:cancel"),
    "rename-in-both-orders": parse("rename:shop:fast rename:shop:fast roll-back:shop:force"),
    "ingress-edits": parse("reject-edit rewrite-list widen-allowlist renew-certificate"),
    # The sanitizer stages run this one. It starts and stops the threads of every feature.
    "overlay-and-ingress": parse("deploy:shop restart-master:failover rename:api:fast restart-muster:all reboot:2 scale:shop:3", overlay=True),
}
