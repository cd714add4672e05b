"""Changes apps through Marathon's API, and controls the behavior of their tasks."""

import http.client
import json
import pathlib
from typing import Any

from testkit.netns import Namespace
from testkit.waiting import LIMIT, wait_until

from .definitions import definition, exit_delay_file, health_file
from .model import App

MASTER_ADDRESS, STANDBY_ADDRESS = "10.66.0.250", "10.66.0.251"
MARATHON_PORT = 8080


def call(network: Namespace, address: tuple[str, int], method: str, path: str, body: object = None) -> str:
    """Sends a request from a network namespace of the cluster. Raises OSError unless it succeeds."""
    connection = http.client.HTTPConnection(*address, timeout=LIMIT)
    try:
        with network.entered():
            connection.connect()
        connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        text = response.read().decode()
    finally:
        connection.close()
    if response.status >= 300:
        raise OSError(f"{method} {path} returned {response.status}: {text}")
    return text


class Marathon:
    """No method waits for the deployment that it starts."""

    def __init__(self, network: Namespace, directory: pathlib.Path) -> None:
        self._network, self._directory = network, directory

    def _call(self, method: str, path: str, body: object = None) -> Any:
        return json.loads(call(self._network, (MASTER_ADDRESS, MARATHON_PORT), method, path, body) or "null")

    def deployments(self) -> list[Any] | None:
        """Returns None while Marathon has no leader."""
        try:
            return list(self._call("GET", "/v2/deployments"))
        except (OSError, http.client.HTTPException):
            return None

    def create(self, app: App) -> None:
        self.set_health(app)
        self._call("POST", "/v2/apps", definition(self._directory, app))

    def update(self, app: App, force: bool = False) -> None:
        self.set_health(app)
        self._call("PUT", f"/v2/apps{app.id}{'?force=true' if force else ''}", definition(self._directory, app))

    def scale(self, app: App) -> None:
        self.set_health(app)
        self._call("PUT", f"/v2/apps{app.id}", {"instances": app.instances})

    def restart(self, *apps: App) -> None:
        for app in apps:
            self._call("POST", f"/v2/apps{app.id}/restart")

    def delete(self, *apps: App) -> None:
        for app in apps:
            self._call("DELETE", f"/v2/apps{app.id}")

    def cancel_deployment(self, app: App) -> None:
        """Makes Marathon roll the app back."""
        [deployment] = [one for one in self._call("GET", "/v2/deployments") if app.id in one["affectedApps"]]
        self._call("DELETE", f"/v2/deployments/{deployment['id']}")

    def abdicate(self) -> None:
        """Makes the standby the leader, and waits until it is."""
        def has_new_leader() -> bool:
            try:
                return bool(self._call("GET", "/v2/leader") != previous)
            except (OSError, http.client.HTTPException):
                return False

        previous = self._call("GET", "/v2/leader")
        self._call("DELETE", "/v2/leader")
        wait_until(has_new_leader, "Marathon has a new leader", interval=0.5)

    def set_health(self, app: App) -> None:
        if app.healthy:
            health_file(self._directory, app.release).touch()
        else:
            health_file(self._directory, app.release).unlink(missing_ok=True)

    def delay_exit(self, app: App) -> None:
        exit_delay_file(self._directory, app).touch()

    def allow_exit(self, app: App) -> None:
        exit_delay_file(self._directory, app).unlink()
