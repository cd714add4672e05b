"""A minimal DNS client for A and SRV records (RFC 1035, RFC 2782). It has no cache and does not retry."""

import asyncio
import socket
import struct
from collections.abc import Iterator

TYPE_A, TYPE_SRV = 1, 33
HEADER_SIZE = 12
POINTER = 0xC0


def read_name(message: bytes, offset: int) -> tuple[str, int]:
    """Returns the name at an offset, and the offset after it."""
    labels = []
    while 0 < (length := message[offset]) < POINTER:
        labels.append(message[offset + 1:offset + 1 + length].decode())
        offset += 1 + length
    if length == 0:
        return ".".join(labels), offset + 1
    suffix, _ = read_name(message, (length - POINTER) << 8 | message[offset + 1])
    return ".".join([*labels, suffix]), offset + 2


def answer_offsets(message: bytes, record_type: int) -> Iterator[int]:
    """Yields the offset of the data of each answer of this type."""
    offset = read_name(message, HEADER_SIZE)[1] + 4
    for _ in range(struct.unpack_from("!H", message, 6)[0]):
        offset = read_name(message, offset)[1]
        found_type, _, _, length = struct.unpack_from("!HHIH", message, offset)
        if found_type == record_type:
            yield offset + 10
        offset += 10 + length


async def query(name: str, record_type: int) -> tuple[bytes, list[int]]:
    """Queries the node's own daemon. Returns the response and its answers' offsets, or raises OSError if there is no answer."""
    loop = asyncio.get_running_loop()
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.setblocking(False)
        client.connect(("127.0.0.1", 53))
        # The EDNS record allows a response with many SRV records.
        client.send(struct.pack("!6H", 1, 0x0100, 1, 0, 0, 1) + labels + struct.pack("!BHH", 0, record_type, 1) +
                    struct.pack("!BHHIH", 0, 41, 4096, 0, 0))
        message = await loop.sock_recv(client, 4096)
    offsets = list(answer_offsets(message, record_type))
    if not offsets:
        raise OSError({0: "no DNS record", 2: "SERVFAIL", 3: "NXDOMAIN"}.get(message[3] & 15, "DNS error"))
    return message, offsets


async def resolve_address(name: str) -> str:
    message, offsets = await query(name, TYPE_A)
    return socket.inet_ntoa(message[offsets[0]:offsets[0] + 4])


async def resolve_service(name: str) -> list[tuple[str, int]]:
    """Returns the target and port of each SRV record."""
    message, offsets = await query(name, TYPE_SRV)
    return [(read_name(message, offset + 6)[0], struct.unpack_from("!H", message, offset + 4)[0]) for offset in offsets]
