"""Captures the frames on the link of a site: capture.py INTERFACE MARKER, in the namespace of its router."""

import contextlib
import json
import os
import select
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import asdict, dataclass

ETH_P_ALL, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 3, 33, 263, 6


@dataclass
class Traffic:
    """What has left the site."""

    size: int = 0
    # Frames with the marker in plain text.
    marked: int = 0
    # Frames that the capture has missed.
    dropped: int = 0


@contextlib.contextmanager
def capture(site: str, marker: str) -> Iterator[Traffic]:
    """The counts are filled in when the block has ended."""
    router = f"--net=/run/netns/{os.environ['GODWIT_SITES']}-{site}"
    command = ["nsenter", router, sys.executable, __file__, "wan", marker]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        process.stdout.readline()
        traffic = Traffic()
        try:
            yield traffic
        finally:
            vars(traffic).update(json.loads(process.communicate(timeout=30)[0]))


def main(interface: str, marker: str) -> None:
    """Counts until standard input is closed."""
    link, traffic = socket.socket(socket.AF_PACKET, socket.SOCK_RAW), Traffic()
    link.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 128 << 20)
    link.bind((interface, ETH_P_ALL))
    print("ready", flush=True)
    while link in select.select([link, sys.stdin], [], [])[0]:
        frame, address = link.recvfrom(1 << 17)
        if address[2] == socket.PACKET_OUTGOING:
            traffic.size += len(frame)
            traffic.marked += marker.encode() in frame
    traffic.dropped = struct.unpack("II", link.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))[1]
    print(json.dumps(asdict(traffic)))


if __name__ == "__main__":
    main(*sys.argv[1:])
