"""The layer check keeps daemon/diagnosis above daemon/apps."""

import sys

import pytest

from testkit import SOURCE, run


@pytest.mark.parametrize("source, included, is_allowed", [
    ("diagnosis/a.cpp", "apps/b.hpp", True),
    ("edge/a.cpp", "diagnosis/b.hpp", True),
    ("diagnosis/a.hpp", "diagnosis/b.hpp", True),
    ("apps/a.cpp", "diagnosis/b.hpp", False),
    ("apps/a.hpp", "diagnosis/b.hpp", False),
    ("edge/a.hpp", "diagnosis/b.hpp", False),  # daemon/apps could include this header
])
def test_apps_cannot_include_diagnosis(directory, source, included, is_allowed):
    file = directory / "daemon" / source
    file.parent.mkdir(parents=True)
    file.write_text(f'#include "daemon/{included}"\n')
    done = run(sys.executable, SOURCE / "tools/check_layers.py", directory)
    assert done.returncode == (0 if is_allowed else 1)
    assert (f"daemon/{source}:1" in done.stdout) != is_allowed
