"""Tests the statistics of bench/verdict.py with simulated measurements. The seed is fixed, so the rates are reproducible."""

import collections
import math
import random
import runpy
import statistics
import types

import pytest

from testkit.programs import SOURCE

verdict = types.SimpleNamespace(**runpy.run_path(SOURCE / "bench/verdict.py"))
PASSED, FAILED, INCONCLUSIVE = verdict.Verdict
SEED, RUNS = 17, 500


# Each model returns ratios whose true median is 1.
def symmetric(generator, count):
    return [generator.gauss(1, 0.03) for _ in range(count)]


def skewed(generator, count):
    return [1 + 0.03 * (generator.expovariate(1) - math.log(2)) for _ in range(count)]


def pauses(generator, count):
    """A pause slows either side of a pair by a factor of five."""
    factors = [1] * 18 + [5, 1 / 5]
    return [sample * generator.choice(factors) for sample in symmetric(generator, count)]


def drift(generator, count):
    """The machine's speed changes once per round, by more than the noise within a round."""
    levels = symmetric(generator, 5)
    return [levels[number * 5 // count] + generator.gauss(0, 0.005) for number in range(count)]


def rates(model, count, target):
    generator = random.Random(SEED)
    runs = (model(generator, count) for _ in range(RUNS))
    counts = collections.Counter(verdict.judge(statistics.median(samples), target, samples) for samples in runs)
    return {kind: counts[kind] / RUNS for kind in verdict.Verdict}


@pytest.mark.parametrize("count", [5, 21, 50])
@pytest.mark.parametrize("model", [symmetric, skewed, pauses, drift])
def test_a_benchmark_at_its_target_rarely_passes_or_fails_by_chance(model, count):
    """The expected rate is at most 1/32 for each. A comparison of the median with the target would give 1/2."""
    found = rates(model, count, target=1)
    assert found[PASSED] < 0.055 and found[FAILED] < 0.055


@pytest.mark.parametrize("model", [symmetric, skewed, pauses, drift])
def test_a_clear_difference_gets_the_right_verdict(model):
    assert rates(model, 50, target=1.1)[PASSED] > 0.95
    assert rates(model, 50, target=0.9)[FAILED] > 0.95


def test_more_samples_decide_a_closer_case():
    assert rates(symmetric, 5, target=1.02)[PASSED] < 0.4 and rates(symmetric, 200, target=1.02)[PASSED] > 0.95


@pytest.mark.parametrize("value, target, samples, expected", [
    (3, None, [1, 2, 3, 4, 5], None),
    (0, 0, None, PASSED),
    (1, 0, None, FAILED),
    (3, 5, [1, 2, 3, 4, 5], PASSED),
    (3, 1, [1, 2, 3, 4, 5], INCONCLUSIVE),
    (3, 0.9, [1, 2, 3, 4, 5], FAILED),
    (1, 9, [1, 1, 1, 1], INCONCLUSIVE),
    (9, 1, [9, 9, 9, 9], INCONCLUSIVE),
    (0, 1, [], INCONCLUSIVE),
])
def test_boundaries(value, target, samples, expected):
    assert verdict.judge(value, target, samples) is expected


def test_the_interval_contains_the_median():
    generator = random.Random(SEED)
    for count in range(5, 60):
        samples = pauses(generator, count)
        bounds = verdict.interval(samples)
        assert bounds.low <= statistics.median(samples) <= bounds.high


@pytest.mark.parametrize("slow, expected", [(range(0, 1000, 500), PASSED), (range(30), INCONCLUSIVE), (range(0, 1000, 30), FAILED)],
                         ids=["rare", "one burst", "throughout"])
def test_a_p99_fails_only_if_every_batch_is_slow(slow, expected):
    samples = [9 if number in slow else 1 for number in range(1000)]
    assert verdict.judge(sorted(samples)[990], 2, samples, verdict.P99) is expected


def test_unpaired_samples_are_rejected():
    assert verdict.ratios([1, 6], [2, 3]) == [0.5, 2]
    with pytest.raises(ValueError):
        verdict.ratios([1, 6], [2])
