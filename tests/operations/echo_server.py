"""A task that echoes on each port in its arguments. It first completes a WebSocket handshake if the client sends one."""

import base64
import hashlib
import re
import socketserver
import sys
import threading

WEBSOCKET_GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455, section 1.3


class Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        while data := self.request.recv(4096):
            if key := re.search(rb"(?i)sec-websocket-key: (\S+)", data):
                accept = base64.b64encode(hashlib.sha1(key[1] + WEBSOCKET_GUID).digest())
                data = b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: %s\r\n\r\n" % accept
            self.request.sendall(data)


if __name__ == "__main__":
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    for port in sys.argv[1:]:
        threading.Thread(target=socketserver.ThreadingTCPServer(("", int(port)), Echo).serve_forever).start()
