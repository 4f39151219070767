"""Clients of the example's room server, which follow their rooms and check every message."""

import asyncio
import json
from contextlib import suppress
from http import HTTPStatus
from typing import Final

import aiohttp

MESSAGE_PERIOD_S: Final = 1.0
_REQUEST: Final = aiohttp.ClientTimeout(total=20)


class Room:
    """`loss` says how the room or one of its messages was lost, and is empty otherwise."""

    def __init__(self) -> None:
        self.url = ""
        self.moves = 0
        self.loss = ""
        self.heard: list[int] = []
        self.should_end = False
        self.has_ended = False
        self._accepted: set[int] = set()

    async def run(self, server: str) -> None:
        """Open the room, and use it until it ends or is lost."""
        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout()) as session:
            speaking = asyncio.create_task(self._speak(session))
            try:
                async with session.post(f"{server}/rooms", raise_for_status=True) as response:
                    self.url = response.headers["Location"]
                while not self.has_ended:
                    await self._listen(session)
            except (aiohttp.ClientError, AssertionError) as error:
                self.loss = f"{self.url or server}: {error!r}"
            finally:
                speaking.cancel()

    async def _listen(self, session: aiohttp.ClientSession) -> None:
        """Read one pod's stream, which starts with the room's whole history."""
        expected = self._accepted | set(self.heard)
        self.heard = []
        word = rest = ""
        async with session.get(self.url, raise_for_status=True) as response:
            self.url = str(response.url)
            async for line in response.content:
                word, _, rest = line.decode().strip().partition(" ")
                if word == "message":
                    self.heard.append(int(json.loads(rest)))
        assert expected <= set(self.heard), "messages are missing"
        if word == "moved":
            self.url = rest
            self.moves += 1
        else:
            assert word == "ended", "the stream broke off"
            assert self._accepted <= set(self.heard), "messages are missing"
            self.has_ended = True

    async def _speak(self, session: aiohttp.ClientSession) -> None:
        number = 0
        while True:
            await asyncio.sleep(MESSAGE_PERIOD_S)
            number += 1
            method = "DELETE" if self.should_end else "POST"
            # A request can meet a move. Whether the room survived is the listener's to say.
            with suppress(aiohttp.ClientError, TimeoutError):
                async with session.request(
                    method, self.url, data=str(number), timeout=_REQUEST
                ) as response:
                    if method == "POST" and response.status == HTTPStatus.OK:
                        self._accepted.add(number)
