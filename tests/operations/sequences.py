"""Sequences of operations: their text form, their steps, and their generation from a seed."""

import dataclasses
import itertools
import random
from collections.abc import Mapping

from .app_operations import APP_OPERATIONS
from .cluster_operations import CLUSTER_OPERATIONS
from .ingress_operations import INGRESS_OPERATIONS
from .mistakes import MISTAKES
from .model import Layout
from .plan import NODE, NotApplicable, Operation, OperationKind, Plan, Step

KINDS = {**APP_OPERATIONS, **CLUSTER_OPERATIONS, **INGRESS_OPERATIONS, **MISTAKES}

# The categories of a generated sequence. It ends with a change of an app, which reveals nodes that receive no updates.
PATTERN = (APP_OPERATIONS, CLUSTER_OPERATIONS, APP_OPERATIONS, APP_OPERATIONS, CLUSTER_OPERATIONS, APP_OPERATIONS,
           CLUSTER_OPERATIONS, APP_OPERATIONS)


def variants(name: str, layout: Layout) -> list[Operation]:
    """Returns the operation with every combination of its arguments."""
    choices = [tuple(map(str, layout.nodes)) if choice == NODE else choice for choice in KINDS[name].choices]
    return [Operation(name, arguments) for arguments in itertools.product(*choices)]


@dataclasses.dataclass(frozen=True)
class Sequence:
    layout: Layout
    operations: tuple[Operation, ...]

    def __str__(self) -> str:
        return " ".join(map(str, self.operations))

    def steps(self) -> list[Step]:
        """Raises NotApplicable if an operation does not fit the state that the earlier ones leave."""
        plan = Plan(self.layout)
        for operation in self.operations:
            plan.history += (operation,)
            KINDS[operation.name].add_steps(plan, *operation.arguments)
        return plan.steps

    def is_applicable(self) -> bool:
        try:
            self.steps()
        except NotApplicable:
            return False
        return True

    def without_baseline(self) -> "Sequence":
        return Sequence(self.layout, tuple(one for one in self.operations if not KINDS[one.name].needs_baseline))


def parse(text: str, observers: int = 1, overlay: bool = False) -> Sequence:
    """Reads operations such as "deploy:shop reboot:2". Raises ValueError if one is unknown or not applicable."""
    layout = Layout(observers, overlay)
    known = {str(operation): operation for name in KINDS for operation in variants(name, layout)}
    for word in text.split():
        if word not in known:
            raise ValueError(f"unknown operation {word}; --list shows the operations and their arguments")
    sequence = Sequence(layout, tuple(known[word] for word in text.split()))
    try:
        sequence.steps()
    except NotApplicable as error:
        raise ValueError(f"the sequence is not applicable: {error}") from error
    return sequence


def extend(sequence: Sequence, kinds: Mapping[str, OperationKind], rng: random.Random) -> Sequence:
    """Appends one applicable operation. All kinds are equally likely, however many variants they have."""
    for name in rng.sample(list(kinds), len(kinds)):
        longer = [Sequence(sequence.layout, (*sequence.operations, one)) for one in variants(name, sequence.layout)]
        if applicable := [one for one in longer if one.is_applicable()]:
            return rng.choice(applicable)
    raise AssertionError(f"no operation is applicable after {sequence}")


def generate(seed: int) -> Sequence:
    """Odd seeds have one observer and two workers. Even seeds have three observers and four workers."""
    rng = random.Random(seed)
    sequence = Sequence(Layout(1 if seed % 2 else 3), ())
    for kinds in PATTERN:
        sequence = extend(sequence, kinds, rng)
    return sequence
