#!/usr/bin/env python3
"""The backend and the client for the VIP of fake_master.py: load.py serve | load.py call MINIMUM STOP-FILE

`call` connects to the VIP web:80 repeatedly, until it has made MINIMUM connections and STOP-FILE exists. It prints the
number of connections, the number of failures, and the errors.
"""

import os
import socket
import struct
import sys
import threading
import time

BACKEND = ("10.0.0.11", 31000)


def serve():
    listener = socket.create_server(BACKEND, backlog=512)
    while True:
        peer, _ = listener.accept()
        try:
            peer.sendall(b"hi")
            peer.close()
        except OSError:
            pass


def resolve_vip():
    """Returns the VIP's address. Queries muster's DNS server until the name resolves."""
    wire = b"".join(bytes([len(label)]) + label for label in b"web.marathon.l4lb.thisdcos.directory".split(b".")) + b"\0"
    while True:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.settimeout(1)
            try:
                client.connect(("127.0.0.1", 53))
                client.send(struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + wire + b"\0\1\0\1")
                reply = client.recv(512)
                if reply[6:8] != b"\0\0":
                    return socket.inet_ntoa(reply[12 + len(wire) + 4 + 12:][:4])
            except OSError:
                pass
        time.sleep(0.1)


def call(minimum, stop_file):
    address, lock, counts, problems = resolve_vip(), threading.Lock(), [0, 0], set()

    def work():
        while counts[0] < minimum or not os.path.exists(stop_file):
            problem = None
            try:
                with socket.create_connection((address, 80), timeout=5) as client:
                    if client.recv(2) != b"hi":
                        problem = "closed without a response"
            except OSError as error:
                problem = str(error)
            with lock:
                counts[0] += 1
                counts[1] += problem is not None
                if problem:
                    problems.add(problem)
            time.sleep(0.01)

    threads = [threading.Thread(target=work) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print(*counts, "; ".join(sorted(problems)))


if sys.argv[1] == "serve":
    serve()
else:
    call(int(sys.argv[2]), sys.argv[3])
