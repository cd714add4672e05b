"""Shows the logs of running programs when a test fails."""

import contextlib
import pathlib
from collections.abc import Callable, Iterator

from . import checks

TAIL_CHARACTERS = 5000

LogSource = pathlib.Path | Callable[[], object]

_watched: list[tuple[str, LogSource]] = []


def _tail(source: LogSource) -> str:
    try:
        text = source.read_text(errors="replace") if isinstance(source, pathlib.Path) else str(source())
    except Exception as error:  # an unreadable log must not replace the test's own failure
        return f"(cannot read the log: {error})"
    return text[-TAIL_CHARACTERS:]


def watched_logs() -> list[tuple[str, str]]:
    """Returns the title and the end of each watched log."""
    return [(title, _tail(source)) for title, source in _watched]


@contextlib.contextmanager
def watch_log(title: str, source: LogSource) -> Iterator[None]:
    """Shows a file, or the result of a function, with each failure that occurs while the context is open."""
    entry, failed = (title, source), False
    _watched.append(entry)
    try:
        yield
    except Exception:
        failed = True  # the context closes before pytest reports this failure
        raise
    finally:
        _watched.remove(entry)
        if failed or checks.failures:
            print(f"--- {title}\n{_tail(source)}", flush=True)
