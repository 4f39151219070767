"""Peer reachability checks."""

import asyncio

from msgspec.structs import replace

from springtide.replicas.member.peer_check import PeerCheck
from springtide.replicas.model.member import Member
from springtide.runtime.virtual_time import run

MEMBERS = tuple(Member(id=0, name=f"chat-{ordinal}", is_target=True) for ordinal in range(3))


async def _probe(member: Member) -> bool:
    if member.name == "chat-1":
        await asyncio.sleep(3_600)
    if member.name == "chat-2":
        raise ConnectionError
    return True


def test_one_reachable_peer_is_enough_and_the_unreachable_are_listed() -> None:
    peers = PeerCheck("new", _probe)

    assert run(peers.check(MEMBERS))
    assert peers.unreached == ("chat-1", "chat-2")


def test_check_fails_when_no_peer_is_reachable() -> None:
    peers = PeerCheck("chat-0", _probe)

    assert not run(peers.check(MEMBERS))


def test_check_passes_when_alone_or_all_peers_are_leaving() -> None:
    leaving = [replace(member, is_target=False) for member in MEMBERS]

    assert run(PeerCheck("chat-0", _probe).check(MEMBERS[:1]))
    assert run(PeerCheck("new", _probe).check(leaving))


def test_check_can_require_several_peers() -> None:
    peers = PeerCheck("new", _probe)

    assert not run(peers.check(MEMBERS, least=2))
