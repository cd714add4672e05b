"""A single muster daemon, run in the caller's namespaces."""

import contextlib
import pathlib
import signal
import subprocess
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from .api import API, Api
from .logs import watch_log
from .programs import MUSTER
from .waiting import LIMIT, wait_until

T = TypeVar("T")


class Daemon:
    """Keeps its configuration, log and state in `directory`. Use it as a context manager, and call start().

    `wrapper` is a command prefix, such as setpriv with its options. The exit status after SIGTERM must be 0.
    """

    def __init__(self, directory: pathlib.Path, *, muster: object = MUSTER, wrapper: Sequence[object] = (), api: str = API) -> None:
        self.config_path, self.log_path, self.state_directory = directory / "muster.toml", directory / "muster.log", directory / "state"
        self.state_directory.mkdir(parents=True, exist_ok=True)
        self.command = [str(word) for word in (*wrapper, muster, "agent", "--config", self.config_path)]
        self.api = Api.direct(api)
        self.process: Any = None
        self._cleanup = contextlib.ExitStack()

    def __enter__(self) -> "Daemon":
        self._cleanup.enter_context(watch_log("muster log", self.log_path))
        self._cleanup.callback(self.stop)
        return self

    def __exit__(self, *error: Any) -> None:
        self._cleanup.__exit__(*error)

    def start(self, config: str | None = None, *arguments: str, **options: Any) -> None:
        """Starts the daemon without waiting for it. `config` replaces the configuration file; `options` are for Popen."""
        if config is not None:
            self.config_path.write_text(config)
        with self.log_path.open("ab") as log:
            self.process = subprocess.Popen([*self.command, *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log, **options)

    def reload(self, config: str) -> None:
        self.config_path.write_text(config)
        self.process.send_signal(signal.SIGHUP)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            try:
                assert self.process.wait(LIMIT) == 0, f"the daemon exited with status {self.process.returncode}"
            finally:
                self.kill()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.process = None

    def log(self) -> str:
        return self.log_path.read_text(errors="replace")

    def get(self, path: str) -> Any:
        return self.api.get(path)

    def metric(self, series: str) -> float | None:
        return self.api.metric(series)

    def wait_until(self, condition: Callable[[], T], what: str = "", **options: Any) -> T:
        """Like testkit.wait_until, but fails immediately if the daemon exits."""
        __tracebackhide__ = True

        def condition_while_running() -> T:
            result = None
            try:
                result = condition()
                return result
            finally:  # also after NoResponse, which would be retried
                assert result or self.process.poll() is None, f"the daemon exited with status {self.process.returncode}"

        return wait_until(condition_while_running, what, **options)
