"""What operators do on an edge node. Generated sequences omit this, because their reboots would close the open connections."""

from .driver import Driver
from .ingress import CLIENT_NETWORK, NODE_DIRECTORY
from .plan import INGRESS_PATHS, Action, NotApplicable, OperationKind, Plan

LISTS = {"allow.lst": f"{CLIENT_NETWORK}\n", "503.http": "HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n"}
FILES = {
    "edge.d/global.cfg": "maxconn 1000\n",
    "edge.d/defaults.cfg": f"errorfile 503 {NODE_DIRECTORY}/503.http\n",
    "edge.d/http.cfg": f"http-response set-header X-Frame-Options DENY\nhttp-request deny unless {{ src -f {NODE_DIRECTORY}/allow.lst }}\n",
    "edge.d/tcp.cfg": f"tcp-request connection reject unless {{ src -f {NODE_DIRECTORY}/allow.lst }}\n",
    "edge.d/old.cfg": "backend old\n  http-request return status 204\n",
}


def add_step(plan: Plan, name: str, *actions: Action) -> None:
    if plan.history[-1] in plan.history[:-1]:
        raise NotApplicable("this operation has already run")
    if not any(step.operation.name in INGRESS_OPERATIONS for step in plan.steps):
        plan.step("open a WebSocket and a TCP stream", lambda driver: driver.ingress.open_streams())
    plan.step(name, *actions, lossless=INGRESS_PATHS)


def install_files(driver: Driver) -> None:
    driver.ingress.install(LISTS | FILES)


def reject_edit(plan: Plan) -> None:
    def misspell(driver: Driver) -> None:
        driver.ingress.edit_without_effect(LISTS | {name: text + "  timeout clinet 5s\n" for name, text in FILES.items()}, set(FILES))

    add_step(plan, "add invalid files", misspell)
    add_step(plan, "correct the files, and break them again", install_files, misspell)
    add_step(plan, "damage the error page and the certificate", lambda driver: driver.ingress.damage_certificate(),
             lambda driver: driver.ingress.edit_without_effect(FILES | {"503.http": "damaged\n"}, {"edge.d/defaults.cfg"}))
    add_step(plan, "damage the list", install_files,
             lambda driver: driver.ingress.edit_without_effect({"allow.lst": "10.66.0.0/244\n"}, {"edge.d/http.cfg", "edge.d/tcp.cfg"}), install_files)


def rewrite_list(plan: Plan) -> None:
    add_step(plan, "rewrite the unchanged files", install_files, lambda driver: driver.ingress.edit_without_effect(LISTS | FILES, set()))


def widen_allowlist(plan: Plan) -> None:
    add_step(plan, "deploy a wider allowlist", lambda driver: driver.ingress.widen_allowlist())


def renew_certificate(plan: Plan) -> None:
    add_step(plan, "renew the certificate", lambda driver: driver.ingress.renew_certificate())


INGRESS_OPERATIONS = {
    "reject-edit": OperationKind(reject_edit),
    "rewrite-list": OperationKind(rewrite_list),
    "widen-allowlist": OperationKind(widen_allowlist),
    "renew-certificate": OperationKind(renew_certificate),
}
