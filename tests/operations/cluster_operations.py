"""What operators do to hosts, Mesos, Marathon and muster."""

import time
from collections.abc import Sequence

from .driver import Driver
from .firewalls import EGRESS_FILTER, FIREWALLS
from .plan import ALL_PATHS, CLUSTER_SETTLING, DNS_PATHS, NODE, Action, OperationKind, Plan

# Durations in seconds that are part of a scenario. They are not waits for a result.
TIME_WITHOUT_AGENTS = 20
TIME_WITHOUT_PEERS = 15
UPTIME_BEFORE_MAINTENANCE = 35  # a daemon first saves its list of members after 30 s


def disruptive_step(plan: Plan, name: str, *actions: Action) -> None:
    plan.step(name, *actions, settling=CLUSTER_SETTLING, may_interrupt=ALL_PATHS)


def restart_apps(plan: Plan) -> None:
    """Replaces every task, which shows whether all nodes still receive updates."""
    apps = [app for app in plan.state.apps if app.instances > 0]
    plan.step("restart all apps", lambda driver: driver.marathon.restart(*apps))


def restart_master(plan: Plan, method: str = "restart") -> None:
    actions: tuple[Action, ...] = (Driver.stop_master, Driver.start_master) if method == "restart" else (Driver.fail_over_master,)
    plan.step("restart the master", *actions, Driver.wait_for_agents, settling=CLUSTER_SETTLING)


def restart_marathon(plan: Plan, method: str) -> None:
    plan.step("restart Marathon", Driver.restart_marathon if method == "restart" else lambda driver: driver.marathon.abdicate(),
              settling=CLUSTER_SETTLING)


def replace_agent(plan: Plan, node: str, scope: str) -> None:
    """Gives a node a new Mesos agent. With the scope `host`, the daemon also loses its saved state."""
    nodes = [int(node)]
    disruptive_step(plan, "remove the agent", lambda driver: driver.remove_agents(nodes))
    if scope == "host":
        disruptive_step(plan, "reinstall the host", lambda driver: driver.power_off(nodes),
                        lambda driver: driver.power_on(nodes, keep_state=False))
    plan.step("register a new agent", lambda driver: driver.start_agents(nodes), settling=CLUSTER_SETTLING)


def replace_all_agents(plan: Plan, mode: str) -> None:
    """The master restarts first, so the new agent IDs have nothing in common with the old ones."""
    layout = plan.state.layout

    def replace_one_by_one(driver: Driver) -> None:
        for node in layout.nodes:
            driver.remove_agents([node])
            driver.start_agents([node])
            driver.wait_for_tasks(state)

    restart_master(plan)
    if mode == "together":
        plan.change(has_agents=False)
        disruptive_step(plan, "remove all agents", lambda driver: driver.remove_agents(layout.nodes))
        plan.change(has_agents=True)
        disruptive_step(plan, "register new agents", lambda _: time.sleep(TIME_WITHOUT_AGENTS),
                        lambda driver: driver.start_agents(layout.nodes))
    elif mode == "rolling":
        state = plan.state
        disruptive_step(plan, "replace the agents one by one", replace_one_by_one)
    else:
        plan.change(daemons_stopped=frozenset(layout.workers))
        state = plan.state
        disruptive_step(plan, "replace the agents one by one", lambda driver: driver.wait_for_uptime(UPTIME_BEFORE_MAINTENANCE),
                        lambda driver: driver.stop_daemons(layout.workers), replace_one_by_one)
        plan.change(daemons_stopped=frozenset())
        disruptive_step(plan, "start the workers' daemons", lambda driver: driver.start_daemons(layout.workers))
    restart_apps(plan)


def reboot(plan: Plan, node: str) -> None:
    nodes = [int(node)]
    plan.change(hosts_off=frozenset(nodes))
    disruptive_step(plan, "power off the host", lambda driver: driver.stop_agents(nodes), lambda driver: driver.power_off(nodes))
    plan.change(hosts_off=frozenset())
    disruptive_step(plan, "power on the host", lambda driver: driver.power_on(nodes), lambda driver: driver.start_agents(nodes))


def cut_power(driver: Driver, nodes: Sequence[int]) -> None:
    """Stops the master and these hosts at the same time."""
    driver.stop_master()
    driver.stop_agents(nodes)
    driver.power_off(nodes)


def full_outage(plan: Plan, agents: str) -> None:
    """Everything loses power. The hosts return before the master, and their agents keep their IDs or get new ones."""
    nodes = plan.state.layout.nodes

    def recover(driver: Driver) -> None:
        if agents == "new-agents":
            driver.remove_agents(nodes)
        driver.power_on(nodes)
        driver.start_master()
        driver.restart_marathon()
        driver.start_agents(nodes)

    disruptive_step(plan, "recover from the outage", lambda driver: driver.wait_for_uptime(UPTIME_BEFORE_MAINTENANCE),
                    lambda driver: cut_power(driver, nodes), recover)
    restart_apps(plan)


def rack_outage(plan: Plan, agents: str) -> None:
    """The rack with the master and the observers loses power, and its uplink returns last. One agent may stay down."""
    observers = plan.state.layout.observers
    missing = observers[-1:] if agents == "agent-missing" else observers[:0]

    def recover(driver: Driver) -> None:
        with driver.workers_partitioned():
            driver.power_on(observers)
            driver.start_master()
            driver.start_agents([node for node in observers if node not in missing])
            time.sleep(TIME_WITHOUT_PEERS)

    disruptive_step(plan, "recover from the outage", lambda driver: cut_power(driver, observers), recover)
    restart_apps(plan)
    if missing:
        plan.step("start the missing agent", lambda driver: driver.start_agents(missing), settling=CLUSTER_SETTLING)


def select_nodes(plan: Plan, group: str) -> Sequence[int]:
    layout = plan.state.layout
    return {"all": layout.nodes, "observers": layout.observers, "workers": layout.workers}[group]


def restart_muster(plan: Plan, group: str) -> None:
    nodes = select_nodes(plan, group)
    plan.step("restart the daemons", lambda driver: driver.restart_daemons(nodes), may_interrupt=DNS_PATHS)


def roll_back_and_upgrade_muster(plan: Plan, group: str) -> None:
    """Returns to the candidate within the operation, so that later steps do not meet the baseline's faults."""
    nodes = select_nodes(plan, group)
    plan.step("roll back the daemons", lambda driver: driver.install(nodes, baseline=True), may_interrupt=DNS_PATHS)
    restart_apps(plan)
    plan.step("upgrade the daemons", lambda driver: driver.install(nodes, baseline=False), may_interrupt=DNS_PATHS)


def load_firewall(plan: Plan, firewall: str) -> None:
    """The firewall stays, and is loaded again after a reboot."""
    nodes = plan.state.layout.nodes
    plan.step("load the firewall", lambda driver: driver.load_firewall(nodes, FIREWALLS[firewall]))


def filter_egress(plan: Plan, node: str) -> None:
    plan.step("load the egress filter", lambda driver: driver.sh(int(node), EGRESS_FILTER))
    plan.step("remove the egress filter", lambda driver: driver.sh(int(node), "nft delete table inet egress"))


NODE_GROUPS = ("all", "observers", "workers")

CLUSTER_OPERATIONS = {
    "replace-agent": OperationKind(replace_agent, (NODE, ("agent", "host"))),
    "replace-all-agents": OperationKind(replace_all_agents, (("rolling", "together", "workers-stopped"),)),
    "restart-master": OperationKind(restart_master, (("restart", "failover"),)),
    "restart-marathon": OperationKind(restart_marathon, (("restart", "failover"),)),
    "reboot": OperationKind(reboot, (NODE,)),
    "full-outage": OperationKind(full_outage, (("same-agents", "new-agents"),)),
    "rack-outage": OperationKind(rack_outage, (("all-agents", "agent-missing"),)),
    "restart-muster": OperationKind(restart_muster, (NODE_GROUPS,)),
    "roll-back-and-upgrade-muster": OperationKind(roll_back_and_upgrade_muster, (NODE_GROUPS,), needs_baseline=True),
    "load-firewall": OperationKind(load_firewall, (tuple(FIREWALLS),)),
    "filter-egress": OperationKind(filter_egress, (NODE,)),
}
