"""`python isolate.py PORT COMMAND...` runs a command in a Linux network namespace of its own.

Some peers have no option to listen on loopback only. Inside, they reach nothing but 127.0.0.1:PORT,
which a child process relays from outside until the command exits.
"""

import asyncio
import ctypes
import fcntl
import os
import socket
import struct
import sys
from contextlib import closing, suppress

CLONE_NEWUSER, CLONE_NEWNET, SIOCSIFFLAGS, IFF_UP = 0x10000000, 0x40000000, 0x8914, 1


def main(port, command):
    inside, outside = socket.socketpair()
    if os.fork() == 0:
        inside.close()
        for descriptor in socket.recv_fds(outside, 1, 1)[1]:
            asyncio.run(relay(socket.socket(fileno=descriptor), port, outside))
        return
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWUSER | CLONE_NEWNET):
        sys.exit(f"Cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    fcntl.ioctl(socket.socket(), SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    listener = socket.create_server(("127.0.0.1", port))
    socket.send_fds(inside, [b"."], [listener.fileno()])
    os.set_inheritable(inside.fileno(), True)  # noqa: FBT003
    os.execv(command[0], command)


async def relay(listener, port, command_pipe):
    async def copy(reader, writer):
        with suppress(OSError), closing(writer):
            while data := await reader.read(1 << 16):
                writer.write(data)
                await writer.drain()

    async def serve(reader, writer):
        server_reader, server_writer = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(copy(reader, server_writer), copy(server_reader, writer))

    async with await asyncio.start_server(serve, sock=listener):
        await asyncio.to_thread(command_pipe.recv, 1)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2:])
