"""Decides whether a benchmark meets its target, from a confidence interval over its samples.

The samples are split into five consecutive batches, and the interval spans the batches' medians. Each of these lies above the true
median with a probability of one half, whatever the distribution. The interval therefore has a confidence of 1 - 2 / 2**5, about 94%.
Batches are used because a machine's speed drifts: adjacent samples are correlated, and an interval over single samples is too narrow.
"""
import dataclasses
import enum
import math
from collections.abc import Iterable, Sequence

BATCHES = 5
MEDIAN, P99 = 0.5, 0.99


class Verdict(enum.Enum):
    PASSED = "passed"
    FAILED = "failed"
    INCONCLUSIVE = "inconclusive"


@dataclasses.dataclass(frozen=True)
class Interval:
    low: float
    high: float

    def __str__(self) -> str:
        return f"[{self.low:.3g}, {self.high:.3g}]"


def ratios(measured: Iterable[float], baseline: Iterable[float]) -> list[float]:
    """Returns the ratio of each pair of measurements."""
    return [own / other for own, other in zip(measured, baseline, strict=True)]


def interval(samples: Sequence[float] | None, quantile: float = MEDIAN) -> Interval | None:
    """Returns the interval for a quantile of samples in chronological order, or None if there are too few.

    A batch's quantile that falls between two samples is rounded outward. The stated confidence holds for the median. For a p99, it
    needs batches of at least 70 samples; with smaller ones, the upper bound is the largest sample.
    """
    if samples is None or len(samples) < BATCHES:
        return None
    batches = [sorted(samples[len(samples) * number // BATCHES:len(samples) * (number + 1) // BATCHES]) for number in range(BATCHES)]
    return Interval(min(batch[math.floor(quantile * (len(batch) - 1))] for batch in batches),
                    max(batch[math.ceil(quantile * (len(batch) - 1))] for batch in batches))


def judge(value: float, target: float | None, samples: Sequence[float] | None = None, quantile: float = MEDIAN) -> Verdict | None:
    """Compares a benchmark with its upper limit. Returns None if it has no target.

    Without samples, as for a count or a worst case, `value` decides.
    """
    if target is None:
        return None
    return judge_interval(Interval(value, value) if samples is None else interval(samples, quantile), target)


def judge_interval(bounds: Interval | None, target: float) -> Verdict:
    if bounds is None or bounds.low <= target < bounds.high:
        return Verdict.INCONCLUSIVE
    return Verdict.PASSED if bounds.high <= target else Verdict.FAILED
