#!/usr/bin/env python3
"""Checks that no object file uses the C library to look up users, groups or hosts: objects_test.py BUILD-DIRECTORY

Those functions load the system's NSS modules, which crash a static binary that was linked on another system. The linker
does not report this.
"""

import pathlib
import re
import subprocess
import sys

NAME_SERVICE = re.compile(r"^(getaddrinfo|getnameinfo|getgrouplist|initgroups|(get|set|end)(pw|gr|sp|host|serv|proto|net|rpc)(nam|uid|gid|ent|by\w+)(_r)?|getnetgrent(_r)?|innetgr|wordexp)$")
EXCLUDED_DIRECTORIES = ("tests", "dev", "CMakeFiles")  # these directories, and muster-ipset, are not in the portable packages


def main():
    built = pathlib.Path(sys.argv[1])
    objects = [path for path in built.rglob("*.o") if path.relative_to(built).parts[0] not in EXCLUDED_DIRECTORIES and "muster-ipset.dir" not in path.parts]
    listed = subprocess.run(["nm", "-A", "-u", *objects], capture_output=True, text=True, check=False).stdout.splitlines()
    nss_calls = [line for line in listed if NAME_SERVICE.match(line.split()[-1].split("@")[0])]
    good = len(objects) > 5 and len(listed) > 1000 and not nss_calls
    print(("ok      " if good else "FAILED  ") + f"none of {len(objects)} object files calls an NSS function" + "".join(f"\n  {line}" for line in nss_calls))
    return 0 if good else 1


sys.exit(main())
