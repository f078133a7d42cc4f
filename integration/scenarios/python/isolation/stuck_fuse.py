"""A job's program that waits for its own FUSE server, which reads a request and never answers it."""

import ctypes
import os
import struct
import sys
import threading
from pathlib import Path

LIBC = ctypes.CDLL(None)
BUFFER_SIZE = 1 << 20
MNT_DETACH = 2


def main() -> None:
    Path("/tmp/fuse").mkdir()
    device = os.open("/dev/fuse", os.O_RDWR)
    options = f"fd={device},rootmode=40000,user_id=0,group_id=0"
    assert LIBC.mount(b"stuck", b"/tmp/fuse", b"fuse", 0, options.encode()) == 0
    request_id = struct.unpack_from("IIQ", os.read(device, BUFFER_SIZE))[2]
    os.write(device, struct.pack("IiQII56x", 80, 0, request_id, 7, 31))
    threading.Thread(target=os.stat, args=["/tmp/fuse/file"]).start()
    os.read(device, BUFFER_SIZE)
    if "detach" in sys.argv and "fuse_connection" in Path(f"/proc/self/fdinfo/{device}").read_text():
        assert LIBC.umount2(b"/tmp/fuse", MNT_DETACH) == 0
    print("stuck", flush=True)


if __name__ == "__main__":
    main()
