"""What app teams do."""

from .definitions import CHECKS
from .model import EDGE_NODE, SERVICES, App, Path, Release
from .plan import ALL_PATHS, INGRESS_PATHS, Action, NotApplicable, OperationKind, Plan

COLORS = ("blue", "green", "red")
PORT_LISTS = ("http", "http+admin", "admin+http")

# The paths that lose no request while one app or release takes over from another.
HANDOVER_PATHS = INGRESS_PATHS | {Path.VIP, Path.VIP_NAME}


def unused_id(plan: Plan, service: str) -> str:
    used = {app.id for app in plan.apps_of(service)}
    return next(app_id for color in COLORS if (app_id := f"/{service}-{color}") not in used)


def create(plan: Plan, service: str) -> None:
    if plan.apps_of(service):
        raise NotApplicable(f"{service} already has an app")
    app = App(unused_id(plan, service), service, plan.next_release(Release(0)))
    plan.add_app(app)
    plan.step("create the app", lambda driver: driver.marathon.create(app))


def deploy(plan: Plan, service: str) -> None:
    old = plan.running_app(service)
    app = plan.update_app(old, release=plan.next_release(old.release))
    plan.step("deploy a release", lambda driver: driver.marathon.update(app), lossless=HANDOVER_PATHS)


def deploy_slowly(plan: Plan, service: str, **changes: object) -> None:
    """The new tasks take long to become healthy, so the old tasks serve for a while under the new definition."""
    old = plan.running_app(service)
    starting = plan.update_app(old, pending_release=plan.next_release(old.release, **changes))
    plan.step("start the new tasks", lambda driver: driver.marathon.update(starting), lossless=HANDOVER_PATHS)
    healthy = plan.update_app(old, release=starting.pending_release)
    plan.step("let the new tasks become healthy", lambda driver: driver.marathon.set_health(healthy), lossless=HANDOVER_PATHS)


def change_ports(plan: Plan, service: str, port_list: str) -> None:
    ports = tuple(port_list.split("+"))
    if plan.running_app(service).release.ports == ports:
        raise NotApplicable("the app already has these ports")
    deploy_slowly(plan, service, ports=ports)


def change_check(plan: Plan, service: str, check: str) -> None:
    if plan.running_app(service).release.check == check:
        raise NotApplicable("the app already has this check")
    deploy_slowly(plan, service, check=check)


def restart(plan: Plan, service: str) -> None:
    app = plan.running_app(service)
    plan.step("restart the app", lambda driver: driver.marathon.restart(app), lossless=HANDOVER_PATHS)


def roll_back(plan: Plan, service: str, method: str) -> None:
    """Deploys a release that never becomes healthy. Then cancels that deployment, or forces the previous definition."""
    good = plan.running_app(service)
    stuck = plan.update_app(good, pending_release=plan.next_release(good.release))
    plan.step("deploy a bad release", lambda driver: driver.marathon.update(stuck), lossless=HANDOVER_PATHS)
    plan.update_app(good)
    # Marathon immediately kills the surplus tasks. Only Mesos's checks keep it from choosing the healthy ones.
    plan.step("roll back",
              lambda driver: driver.marathon.cancel_deployment(good) if method == "cancel" else driver.marathon.update(good, force=True),
              may_interrupt=ALL_PATHS if good.release.check == "marathon" else frozenset(), lossless=HANDOVER_PATHS)


def scale(plan: Plan, service: str, instances: str) -> None:
    if plan.current_app(service).instances == int(instances):
        raise NotApplicable("the app already has this number of instances")
    app = plan.update_app(plan.current_app(service), instances=int(instances))
    plan.step("scale the app", lambda driver: driver.marathon.scale(app), lossless=HANDOVER_PATHS)


def suspend(plan: Plan, service: str) -> None:
    app = plan.update_app(plan.running_app(service), instances=0)
    plan.step("suspend the app", lambda driver: driver.marathon.scale(app))


def delete(plan: Plan, service: str) -> None:
    plan.current_app(service)
    apps = plan.apps_of(service)
    for app in apps:
        plan.remove_app(app)
    plan.step("delete the app", lambda driver: driver.marathon.delete(*apps))


def retire(plan: Plan, old: App, action: Action, pace: str) -> None:
    """Ends the tasks of an app that has a successor. With the pace `slow`, they exit only in a further step."""
    if pace != "slow":
        plan.step("stop the old app", action, lossless=HANDOVER_PATHS)
        return
    plan.change(stopping_apps=frozenset({old.id}))
    plan.step("stop the old app", lambda driver: driver.marathon.delay_exit(old), action, lossless=HANDOVER_PATHS)
    plan.change(stopping_apps=frozenset())
    plan.step("let the old tasks exit", lambda driver: driver.marathon.allow_exit(old), lossless=HANDOVER_PATHS)


def rename(plan: Plan, service: str, mode: str) -> None:
    """Marathon cannot change an ID, so a copy replaces the app. `unseen` deletes the app while the edge node's daemon is stopped."""
    old = plan.running_app(service)
    new = App(unused_id(plan, service), service, plan.next_release(old.release), old.instances)
    plan.add_app(new)
    plan.step("create the new app", lambda driver: driver.marathon.create(new), lossless=HANDOVER_PATHS)
    plan.remove_app(old)
    if mode != "unseen":
        retire(plan, old, lambda driver: driver.marathon.delete(old), mode)
        return
    plan.change(daemons_stopped=frozenset({EDGE_NODE}))
    plan.step("delete the old app", lambda driver: driver.stop_daemons([EDGE_NODE]), lambda driver: driver.marathon.delete(old))
    plan.change(daemons_stopped=frozenset())
    plan.step("start the edge node's daemon", lambda driver: driver.start_daemons([EDGE_NODE]))


def blue_green(plan: Plan, service: str, pace: str) -> None:
    """Moves the service to its idle app, which is created on first use. The previous app stays, scaled to zero."""
    old = plan.running_app(service)
    idle = plan.apps_of(service)[:-1]
    new = App(idle[0].id if idle else unused_id(plan, service), service,
              idle[0].release if idle else plan.next_release(old.release), old.instances, healthy=False)
    plan.add_app(new)
    plan.step("start the idle app", lambda driver: driver.marathon.scale(new) if idle else driver.marathon.create(new),
              lossless=HANDOVER_PATHS)
    healthy = plan.update_app(new, healthy=True)
    plan.step("let the new tasks become healthy", lambda driver: driver.marathon.set_health(healthy), lossless=HANDOVER_PATHS)
    suspended = plan.update_app(old, instances=0)
    retire(plan, old, lambda driver: driver.marathon.scale(suspended), pace)


APP_OPERATIONS = {
    "create": OperationKind(create, (SERVICES,)),
    "deploy": OperationKind(deploy, (SERVICES,)),
    "change-ports": OperationKind(change_ports, (SERVICES, PORT_LISTS)),
    "change-check": OperationKind(change_check, (SERVICES, tuple(CHECKS))),
    "restart": OperationKind(restart, (SERVICES,)),
    "roll-back": OperationKind(roll_back, (SERVICES, ("cancel", "force"))),
    "scale": OperationKind(scale, (SERVICES, ("1", "2", "3"))),
    "suspend": OperationKind(suspend, (SERVICES,)),
    "delete": OperationKind(delete, (SERVICES,)),
    "rename": OperationKind(rename, (SERVICES, ("fast", "slow", "unseen"))),
    "blue-green": OperationKind(blue_green, (SERVICES, ("fast", "slow"))),
}
