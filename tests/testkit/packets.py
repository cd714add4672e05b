"""Builds packets that a socket cannot send by itself, for tests of the overlay's packet rules."""

import socket
import struct

VNI = 1024


def checksum(data: bytes) -> bytes:
    """Returns the Internet checksum (RFC 1071) of an even number of bytes."""
    return struct.pack("!H", 0xffff - sum(struct.unpack(f"!{len(data) // 2}H", data)) % 0xffff)


def udp_packet(source: str, destination: str, port: int, payload: bytes) -> bytes:
    """Returns an IP packet with a UDP datagram from and to `port`."""
    datagram = struct.pack("!HHHH", port, port, 8 + len(payload), 0) + payload
    if ":" in source:  # IPv6 requires the UDP checksum
        addresses = b"".join(socket.inet_pton(socket.AF_INET6, one) for one in (source, destination))
        summed = addresses + struct.pack("!HH", len(datagram), socket.IPPROTO_UDP) + datagram + bytes(len(datagram) % 2)
        return struct.pack("!IHBB", 6 << 28, len(datagram), socket.IPPROTO_UDP, 64) + addresses + datagram[:6] + checksum(summed) + payload
    header = struct.pack("!BBHHHBBH4s4s", 0x45, 0, 20 + len(datagram), 0, 0, 64, socket.IPPROTO_UDP, 0,
                         socket.inet_aton(source), socket.inet_aton(destination))
    return header[:10] + checksum(header) + header[12:] + datagram


def vxlan_payload(node_address: str, packet: bytes, mark: int = 0) -> bytes:
    """Encapsulates an IP packet for a node's tunnel. `mark` is sent as the group policy ID."""
    ethernet = b"\x02v" + socket.inet_aton(node_address) + bytes([2, 0, 0, 0, 0, 7]) + (b"\x86\xdd" if packet[0] >> 4 == 6 else b"\x08\0")
    return struct.pack("!HHI", 0x8800 if mark else 0x0800, mark, VNI << 8) + ethernet + packet
