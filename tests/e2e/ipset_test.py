#!/usr/bin/env python3
"""muster-ipset takes nothing but numbers for sets of its own: ipset_test.py MUSTER-IPSET

It is asked over a socket as by somebody who has taken the daemon over. Runs in a network namespace of its own.
"""

import contextlib
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile

from harness import require_namespaces, require_programs, skip

PROGRAM = sys.argv[1]
failures = 0


def check(what, holds, detail=""):
    global failures
    print(("ok      " if holds else "FAILED  ") + what + ("" if holds else f"\n  {detail}"))
    failures += not holds


@contextlib.contextmanager
def helper():
    """It, started as systemd does, and a way to ask it."""
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        path = str(pathlib.Path(folder, "socket"))
        listener.bind(path)
        listener.listen()
        command = f'exec 3<&{listener.fileno()}; LISTEN_PID=$$ LISTEN_FDS=1 exec "$0"'
        process = subprocess.Popen(["bash", "-c", command, PROGRAM], pass_fds=[listener.fileno()], stderr=subprocess.DEVNULL)
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as client:
                client.settimeout(20)
                client.connect(path)

                def ask(request):
                    client.send(request)
                    return client.recv(65536).decode()

                yield ask
        finally:
            process.send_signal(signal.SIGTERM)
            process.wait(20)


def edits(ask, malformed):
    """Changes of one set go to the kernel together. IPVS is not needed for that, nor are all types of sets."""
    subprocess.run("ipset create muster-vips hash:ip,port && ipset create muster-refused hash:ip,port maxelem 3", shell=True, check=True)

    # As on a small system, which does not have the file.
    if pathlib.Path("/etc/protocols").exists():
        subprocess.run("mount --bind /dev/null /etc/protocols", shell=True, check=True)

    def held(name):
        listed = subprocess.run(["ipset", "list", name, "-output", "save"], capture_output=True, text=True, check=True).stdout
        return sum(line.startswith("add ") for line in listed.splitlines())

    vips = [f"11.0.{i // 250}.{1 + i % 250},tcp:80" for i in range(900)]
    vips[-1] = "11.0.0.1,udp:53"
    answer = ask("\n".join(["edit"] + [f"add muster-vips {vip}" for vip in vips]).encode())
    check("many elements at once", (answer, held("muster-vips")) == ("ok", 900), (answer, held("muster-vips")))
    again = ["edit"] + [f"add muster-vips {vip}" for vip in vips[:5]] + [f"del muster-vips {vip}" for vip in vips[:300] + vips[:5]]
    answer = ask("\n".join(again).encode())
    check("what is there, or gone, already is no fault", (answer, held("muster-vips")) == ("ok", 600), (answer, held("muster-vips")))
    full = ["edit", "del muster-vips 11.0.2.1,tcp:80"] + [f"add muster-refused 11.0.0.{i},tcp:80" for i in range(1, 6)] + ["del muster-vips 11.0.2.2,tcp:80"]
    answer = ask("\n".join(full).encode())
    check("the first that cannot be is named", answer.startswith("no add muster-refused 11.0.0.4,tcp:80: ") and "full" in answer, answer)
    check("what comes before it is done, and nothing after", (held("muster-refused"), held("muster-vips")) == (3, 599), (held("muster-refused"), held("muster-vips")))
    answer = ask(b"edit\nadd muster-refused 11.0.0.9,tcp:80")
    check("one alone is named, too", answer.startswith("no add muster-refused 11.0.0.9,tcp:80: "), answer)
    check("it goes on after a fault", ask(b"edit\ndel muster-vips 11.0.2.2,tcp:80") == "ok" and held("muster-vips") == 598, held("muster-vips"))
    check("a request with a malformed line changes nothing", ask(b"edit\ndel muster-vips 11.0.2.3,tcp:80\nflush muster-vips") == malformed and held("muster-vips") == 598, held("muster-vips"))
    answer = ask(b"remove")
    check("removing tells which sets there were", answer == "ok\nipset muster-vips\nipset muster-refused", answer)


def main():
    if len(sys.argv) == 2:
        require_namespaces()
        require_programs("ipset")
        if subprocess.run(["unshare", "-n", "ipset", "create", "probe", "hash:ip,port"], check=False).returncode != 0:
            skip("the kernel does not support ipsets of type hash:ip,port")
        return subprocess.run(["unshare", "-nm", sys.executable, "-B", __file__, PROGRAM, "inside"], check=False).returncode
    done = subprocess.run([PROGRAM], capture_output=True, text=True, check=False)
    check("the helper refuses to start without socket activation", done.returncode == 2 and "systemd" in done.stderr, done)
    good = [b"add muster-vips 11.0.0.1,tcp:80", b"del muster6-addresses fd01:c::1", b"add muster-bridges 172.17.0.0/16,docker0",
            b"add muster-hairpin 10.0.0.1,10.0.0.1"]
    bad = [b"add other 1.2.3.4", b"add muster 1.2.3.4", b"add muster-vips 1.2.3.4", b"add muster-vips host.example,tcp:80",
           b"add muster-vips 11.0.0.1,tcp:http", b"add muster-vips 11.0.0.1,tcp:65536", b"add muster-vips 11.0.0.1,tcp:80 timeout 1",
           b"add muster-vips fd01:c::1,tcp:80", b"add muster-hairpin 10.0.0.1,host", b"add muster-addresses 0.0.0.0/0,x", b"flush muster-vips",
           b"destroy muster-vips", b"add  muster-vips 11.0.0.1,tcp:80", b"add muster-bridges 10.0.0.0/8,a;b", b"add muster-bridges 10.0.0.0/8,0123456789abcdef",
           b"restore", b"\xff\x00\x01", b"add muster-vips 11.0.0.1,tcp:80\0x"]
    rules = [b"rules", b"rules\n4", b"rules\n5 1.2.3.4", b"rules\n4 fd01::1", b"rules\n4 1.2.3.4\naccept any", b"rules\n4 1.2.3.4\naccept 1.2.3.4 sctp 5",
             b"rules\n4 1.2.3.4 -j ACCEPT\naccept 1.2.3.4/8;x", b"rules\n4 1.2.3.4\naccept 1.2.3.4 tcp 99999", b"try\n4 `id`", b"", b"edits", b"remove all"]
    with helper() as ask:
        malformed = ask(b"nonsense")
        check("a malformed request is rejected", malformed.startswith("no "), malformed)
        for line in good:  # the sets do not exist yet, so the kernel rejects these
            answer = ask(b"edit\n" + line)
            check(f"passed to the kernel: {line!r}", answer.startswith(f"no {line.decode()}: "), answer)
        for line in bad:
            answer = ask(b"edit\n" + line)
            check(f"refused: {line!r}", answer == malformed, answer)
        for request in rules:
            if request:  # an empty message is the end
                answer = ask(request)
                check(f"refused: {request!r}", answer == malformed, answer)
        edits(ask, malformed)
        answer = ask(b"edit" + b"\nadd muster-vips 11.0.0.1,tcp:80" * 2100)
        check("refused: more than a message holds", answer.startswith("no ") and answer != malformed and "muster-vips" not in answer, answer)
        check("it answers all the same after that", ask(b"remove") == "ok")
    return 1 if failures else 0


sys.exit(main())
