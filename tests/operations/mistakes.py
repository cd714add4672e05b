"""Mistakes that make the clients of a healthy app fail. They take long, so generated sequences omit them."""

import time

from .app_states import FAILURE_TIME, MARGIN, POLL_INTERVAL
from .driver import Driver
from .model import Path
from .plan import OperationKind, Plan


def deploy_and_hold(plan: Plan, name: str, broken_paths: dict[str, Path | None], seconds: float) -> None:
    old = [plan.running_app(service) for service in broken_paths]
    apps = [plan.update_app(app, release=plan.next_release(app.release, broken_path=broken_paths[app.service])) for app in old]
    state = plan.state

    def deploy(driver: Driver) -> None:
        for app in apps:
            driver.marathon.update(app)
        driver.wait_for_tasks(state)
        time.sleep(seconds)

    plan.step(name, deploy)


def mislabel(plan: Plan) -> None:
    """Renames the VIP of `api`, and gives `shop` an invalid allowlist. Each step lasts until the apps' states can be checked."""
    deploy_and_hold(plan, "deploy wrong labels", {"api": Path.VIP_NAME, "shop": Path.INGRESS}, FAILURE_TIME + MARGIN + POLL_INTERVAL)
    deploy_and_hold(plan, "repair the labels", {"api": None, "shop": None}, 2 * MARGIN)


MISTAKES = {"mislabel": OperationKind(mislabel)}
