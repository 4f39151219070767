"""An echo server that scales with its open sessions and drains them before it exits."""

import asyncio
import sys
from contextlib import closing

from springtide.replicas import InFlight, start_member


async def main(config: str, host: str, port: str) -> int:
    """Serve until SIGTERM; return 0 if all sessions ended within the grace period."""
    sessions = InFlight()
    async with start_member(
        config,
        address=f"{host}:{port}",
        stateful=lambda: sessions.count > 0,
        metrics={"sessions": lambda: sessions.count},
    ) as member:
        controller = member.controller

        async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with closing(writer):
                if not (controller.is_target() and controller.is_ready()):
                    peers = [peer.address for peer in controller.select("echo") if peer.is_target]
                    writer.write(f"TRY {' '.join(peers)}\n".encode())
                    return
                with sessions:
                    writer.write(b"HELLO\n")
                    async for line in reader:
                        writer.write(line)
                        await writer.drain()

        with closing(await asyncio.start_server(echo, host, port)):
            return 0 if await member.run_until_stopped() else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main(*sys.argv[1:])))
