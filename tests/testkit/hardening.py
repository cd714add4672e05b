"""The hardening flags that every unit of a package must have."""

FLAGS = {"-fstack-protector-strong", "-fstack-clash-protection", "-D_FORTIFY_SOURCE=2", "-Werror=format-security"}
BRANCH_PROTECTION = {"x86_64": "-fcf-protection", "aarch64": "-mbranch-protection=standard"}


def missing_hardening_flags(units: list[dict[str, str]], architecture: str) -> dict[str, set[str]]:
    """Returns the missing flags by source file. `units` is a compilation database."""
    assert units
    required = FLAGS | {BRANCH_PROTECTION[architecture]}
    return {unit["file"]: missing for unit in units if (missing := required - set(unit["command"].split()))}
