"""Shortens a failing sequence."""

from collections.abc import Callable, Iterator

from .sequences import Sequence


def shorter_sequences(sequence: Sequence) -> Iterator[Sequence]:
    """Yields the applicable sequences that lack one block of operations, shortest first. The last operation, which failed, stays."""
    *earlier, last = sequence.operations
    size = len(earlier)
    while size > 0:
        for start in range(0, len(earlier), size):
            shorter = Sequence(sequence.layout, (*earlier[:start], *earlier[start + size:], last))
            if shorter.is_applicable():
                yield shorter
        size //= 2


def shrink(sequence: Sequence, still_fails: Callable[[Sequence], bool], max_runs: int) -> Sequence:
    """Returns the shortest failing sequence that `max_runs` calls of `still_fails` find."""
    tried: set[Sequence] = set()
    while sequence.operations and len(tried) < max_runs:
        shorter = next((one for one in shorter_sequences(sequence) if one not in tried), None)
        if shorter is None:
            break
        tried.add(shorter)
        if still_fails(shorter):
            sequence = shorter
    return sequence
