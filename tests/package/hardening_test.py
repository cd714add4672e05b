"""The packaged programs of the optimized build in MUSTER_BUILD are hardened, and contain no build path.

With MUSTER_DEB, the programs are those in that package.
"""

import functools
import json
import os
import re
import subprocess

import pytest

from testkit import BUILD, SOURCE, require_programs, run
from testkit.hardening import missing_hardening_flags
from testkit.programs import background

require_programs("readelf")

HELPERS = [name for name in ("muster-netns", "muster-edge-certs", "muster-ipset") if (BUILD / name).exists()]
PROGRAMS = {name: BUILD / name for name in ("muster", "muster-cni", *HELPERS)}
each_program = pytest.mark.parametrize("name", PROGRAMS)


@pytest.fixture(scope="module", autouse=True)
def use_the_package(module_directory):
    if deb := os.environ.get("MUSTER_DEB"):
        run("dpkg-deb", "--extract", deb, module_directory, check=True)
        packaged = {path.name: path for parent in ("usr/bin", "usr/libexec") for path in (module_directory / parent).rglob("*")}
        PROGRAMS.update({name: packaged[name] for name in PROGRAMS})


@functools.cache
def elf_headers(name):
    return run("env", "LC_ALL=C", "readelf", "--wide", "--file-header", "--segments", "--dynamic", "--dyn-syms", PROGRAMS[name], check=True).stdout


def architecture():
    return "aarch64" if "AArch64" in elf_headers("muster") else "x86_64"


def is_static(name):
    return "(NEEDED)" not in elf_headers(name)


def build_id(program):
    return re.search(r"Build ID: (\w+)", run("env", "LC_ALL=C", "readelf", "--notes", program, check=True).stdout)[1]


def own_code_calls(name, symbol):
    """Ignores the libraries in a static program, which Debian has hardened in any case. It needs the symbols, which a package lacks."""
    assert PROGRAMS[name] == BUILD / name or build_id(PROGRAMS[name]) == build_id(BUILD / name)
    command = (f"{architecture()}-linux-gnu-objdump", "--disassemble", "--no-show-raw-insn", BUILD / name)
    with background(*command, stdout=subprocess.PIPE, text=True) as objdump:
        is_own_function = False
        for line in objdump.stdout:
            if line.endswith(">:\n"):
                is_own_function = "<_ZN6muster" in line
            elif is_own_function and f"<{symbol}" in line:
                return True
    return False


@each_program
def test_linker_protections(name):
    patterns = {"PIE": r"FLAGS_1.* PIE", "RELRO": "GNU_RELRO", "immediate binding": r"FLAGS_1.* NOW", "non-executable stack": r"GNU_STACK.* RW  "}
    assert [protection for protection, pattern in patterns.items() if not re.search(pattern, elf_headers(name))] == []


@each_program
def test_stack_protector(name):
    is_protected = own_code_calls(name, "__stack_chk_fail") if is_static(name) else "__stack_chk_fail" in elf_headers(name)
    assert is_protected


def test_daemon_has_fortified_calls():
    """The small programs may have no call that needs a check. In a static program, the symbols can also come from a library."""
    symbols = run("readelf", "--wide", "--syms", PROGRAMS["muster"], check=True).stdout
    fortified_functions = re.findall(r" __\w+_chk\b", symbols)
    assert fortified_functions


def test_every_unit_has_the_flags():
    assert missing_hardening_flags(json.loads((BUILD / "compile_commands.json").read_text()), architecture()) == {}


@each_program
def test_no_build_path(name, directory):
    run(f"{architecture()}-linux-gnu-strip", "-o", directory / name, PROGRAMS[name], check=True)  # as in the packages
    strings = run("strings", directory / name, check=True).stdout.splitlines()
    # A short source directory, such as /muster, is also part of ordinary paths.
    path = re.compile(rf"(?<!\w)({re.escape(str(SOURCE))}|{re.escape(str(BUILD))})/|/build/(release|portable)")
    assert [text for text in strings if path.search(text)] == []
