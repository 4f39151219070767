"""The response of a member's /state endpoint."""

import msgspec

from examples.rooms.member import RoomsMember


class MemberState(msgspec.Struct, frozen=True, kw_only=True):
    index: int
    name: str
    is_target: bool
    is_ready: bool
    is_leader: bool
    expected: int | None
    stateful_index: int | None
    phase: str
    generation: int
    current: int
    expect: int
    rooms: list[str]
    """Rooms for which the member accepts writes."""
    people: int
    owned: int
    moved: int


def state_of(member: RoomsMember) -> MemberState:
    snapshot, book, status = (
        member.controller.snapshot(),
        member.storage.book,
        member.controller.snapshot().status,
    )
    return MemberState(
        index=snapshot.index or 0,
        name=snapshot.name,
        is_target=member.controller.is_target(),
        is_ready=member.controller.is_ready(),
        is_leader=member.controller.is_leader(),
        expected=snapshot.expected,
        stateful_index=snapshot.stateful_index,
        phase="" if snapshot.phase is None else str(snapshot.phase),
        generation=0 if status is None else status.generation,
        current=0 if status is None else status.current,
        expect=0 if status is None else status.expect,
        rooms=[room for room in book.rooms if book.accepts_writes(room)],
        people=book.people,
        owned=book.owned,
        moved=member.migrator.moved,
    )
