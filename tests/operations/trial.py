"""Runs one sequence on the candidate and on the baseline, and decides whether it passes."""

import concurrent.futures
import dataclasses
import pathlib
import shlex
import time
import traceback

from . import report
from .comparison import compare
from .driver import Binaries
from .execution import Outcome, run_sequence
from .sequences import Sequence
from .shrinking import shrink


@dataclasses.dataclass(frozen=True)
class Settings:
    candidate: pathlib.Path
    baseline: pathlib.Path | None
    logs: pathlib.Path
    shrink_runs: int
    verbose: bool


class Trial:
    def __init__(self, name: str, sequence: Sequence, settings: Settings) -> None:
        self.name, self._settings = name, settings
        self._sequence = sequence if settings.baseline else sequence.without_baseline()
        self._lines = [f"  observers: {sequence.layout.observer_count}; operations: {self._sequence}"]

    def run(self) -> bool:
        """Prints the report, and returns true if the sequence passed."""
        began = time.monotonic()
        try:
            passed = self._judge()
        except Exception:  # the other trials continue
            self._lines += [f"  the run could not be completed:\n{traceback.format_exc()}", f"  replay: {self._replay_command(self._sequence)}"]
            passed = False
        if not passed:
            self._lines.append(f"  logs: {self._settings.logs / self.name}")
        print("\n".join([f"{'passed' if passed else 'FAILED'}: {self.name} ({time.monotonic() - began:.0f} s)", *self._lines]), flush=True)
        return passed

    def _run_on(self, label: str, binary: pathlib.Path, sequence: Sequence) -> list[Outcome]:
        def show_progress(outcome: Outcome) -> None:
            if self._settings.verbose:
                print(f"[{time.strftime('%X')} {self.name}, {label}] {report.describe_progress(outcome)}", flush=True)

        binaries = Binaries(tested=binary, previous=self._settings.baseline or binary)
        return run_sequence(sequence, binaries, self._settings.logs / self.name / label, show_progress)

    def _judge(self) -> bool:
        settings = self._settings
        with concurrent.futures.ThreadPoolExecutor() as pool:
            baseline = pool.submit(self._run_on, "baseline", settings.baseline, self._sequence) if settings.baseline else None
            outcomes = self._run_on("candidate", settings.candidate, self._sequence)
            regressions = compare(outcomes, baseline.result()) if baseline else []
        self._lines += report.describe_regressions(regressions)
        if baseline and (uncompared := len(outcomes) - len(baseline.result())) > 0:
            self._lines.append(f"  the comparison is incomplete, because a failure of the baseline persisted (steps left: {uncompared})")

        self._lines += report.describe_failures(outcomes)
        if skipped := len(self._sequence.steps()) - len(outcomes):
            self._lines.append(f"  the run ended early, because the failure persisted (steps left: {skipped})")
        failure = next((outcome for outcome in outcomes if outcome.violations), None)
        if failure:
            shortest = self._shrink(failure)
            self._lines += [f"  shortest sequence found: {shortest}", f"  replay: {self._replay_command(shortest)}"]
        return not failure

    def _shrink(self, failure: Outcome) -> Sequence:
        symptoms = {violation.symptom for violation in failure.violations}

        def still_fails(sequence: Sequence) -> bool:
            outcomes = self._run_on("shrinking", self._settings.candidate, sequence)
            return any(violation.symptom in symptoms for outcome in outcomes for violation in outcome.violations)

        print("\n".join([f"{self.name} failed; searching for a shorter sequence", *report.describe_failures([failure])]), flush=True)
        return shrink(Sequence(self._sequence.layout, failure.step.history), still_fails, self._settings.shrink_runs)

    def _replay_command(self, sequence: Sequence) -> str:
        baseline = ["--baseline", str(self._settings.baseline)] if self._settings.baseline else []
        return shlex.join(["sudo", "tests/operations/run", "--candidate", str(self._settings.candidate), *baseline,
                           *(["--overlay"] if sequence.layout.has_overlay else []),
                           "--observers", str(sequence.layout.observer_count), "--operations", str(sequence)])
