"""Room ownership while scaling from five members to four."""

from msgspec.structs import replace

from examples.rooms.placement import owner, target_count
from springtide.replicas import Snapshot
from springtide.replicas.engine.phases import RoundPhase
from springtide.replicas.member.ownership import owner_of
from springtide.replicas.model.member import Member
from springtide.replicas.model.status import ScalingStatus

MEMBERS = tuple(
    Member(id=0, name=f"rooms-{index - 1}", index=index, is_target=index < 5, is_ready=True)
    for index in range(1, 6)
)
STATUS = ScalingStatus(current=5, expect=4, start_ms=1, end_ms=2, scaling_ms=3)
ROOMS = [f"rooms-0.{number}.0" for number in range(60)]


def snapshot(
    index: int, *, phase: RoundPhase = RoundPhase.MIGRATING, **changes: Member
) -> Snapshot:
    """Return what a member knows; changes are of members by name, with `_` for `-`."""
    members = tuple(changes.get(member.name.replace("-", "_"), member) for member in MEMBERS)
    name = f"rooms-{index - 1}"
    return Snapshot(name=name, index=index, status=STATUS, phase=phase, members=members)


def test_old_count_decides_ownership_until_a_round_starts() -> None:
    assert target_count(snapshot(1, phase=RoundPhase.PENDING)) == 5
    assert target_count(snapshot(1)) == 4
    assert target_count(Snapshot(name="rooms-0", members=MEMBERS)) == 4


def test_room_moves_to_its_owner_unless_already_there() -> None:
    for room in ROOMS:
        destination = owner(room, snapshot(2), is_target=True)

        index = owner_of(room, 4)
        assert destination == (None if index == 2 else MEMBERS[index - 1])


def test_room_does_not_move_to_a_target_that_is_not_ready() -> None:
    unready = replace(MEMBERS[2], is_ready=False)
    its_rooms = [room for room in ROOMS if owner_of(room, 4) == 3]

    assert its_rooms
    assert not any(owner(room, snapshot(1, rooms_2=unready), is_target=True) for room in its_rooms)


def test_leaving_member_moves_rooms_of_a_dead_owner_to_other_members() -> None:
    dead = replace(MEMBERS[2], is_alive=False)
    leaving = snapshot(5, rooms_2=dead)

    owners = [owner(room, leaving, is_target=False) for room in ROOMS]

    assert {member.name for member in owners if member} == {"rooms-0", "rooms-1", "rooms-3"}
    assert None not in owners


def test_room_stays_when_there_is_no_other_member() -> None:
    alone = replace(snapshot(5), members=(MEMBERS[4],))

    assert owner(ROOMS[0], alone, is_target=False) is None
