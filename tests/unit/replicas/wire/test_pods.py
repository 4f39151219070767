"""Conversion between pods and members."""

from typing import Any

import msgspec
import pytest

from springtide.replicas.model.member import Member
from springtide.replicas.wire.pods import (
    ANNOTATION,
    PodIndexing,
    ReplicaPod,
    decode_replica_pod,
    member_id,
    member_of,
    metadata_changes,
)
from springtide.wire.errors import MalformedObjectError

INDEXING = PodIndexing(target="chat", ordinals_start=5, port=8080)
DEPLOYMENT_INDEXING = PodIndexing(target="chat", has_ordinal_names=False)
MEMBER = Member(
    id=7,
    name="chat-7",
    has_ordinal=True,
    index=3,
    boot="run",
    started_ms=9,
    service="s",
    target="chat",
    address="10.0.0.7:80",
    labels={"tier": "gold"},
    is_target=True,
)


def make_pod(container: str = "", /, **parts: Any) -> ReplicaPod:
    metadata = {"name": "chat-7", "uid": "u", **parts.get("metadata", {})}
    ready = {"type": "Ready", "status": "True"}
    status = {"phase": "Running", "conditions": [ready], **parts.get("status", {})}
    data = msgspec.json.encode({"metadata": metadata, "status": status})
    return decode_replica_pod(data, container=container)


def annotated_pod(member: Member = MEMBER, *, has_left: bool = False, **status: Any) -> ReplicaPod:
    """Return a pod with a member's labels and annotations, and this status."""
    labels, annotations = metadata_changes(make_pod(), member, has_left=has_left)
    return make_pod(metadata={"labels": labels, "annotations": annotations}, status=status)


def containers(**restarts: int) -> dict[str, Any]:
    """Return the status of containers that run."""
    statuses = [
        {
            "name": name,
            "restartCount": count,
            "ready": True,
            "state": {"running": {"startedAt": "x"}},
        }
        for name, count in restarts.items()
    ]
    return {"containerStatuses": statuses}


def member_in(pod: ReplicaPod, indexing: PodIndexing = INDEXING) -> Member:
    """Return the member in a pod."""
    member = member_of(pod, indexing)
    assert member is not None
    return member


def test_unannotated_pod_is_a_member_identified_by_its_name() -> None:
    member = member_in(make_pod(status={"podIP": "10.0.0.7"}))

    assert member == Member(
        id=7,
        name="chat-7",
        has_ordinal=True,
        index=3,
        boot="u/0",
        target="chat",
        address="10.0.0.7:8080",
    )


def test_pod_index_label_takes_precedence_over_the_name() -> None:
    member = member_in(make_pod(metadata={"labels": {"apps.kubernetes.io/pod-index": "9"}}))

    assert (member.id, member.index) == (9, 5)


def test_deployment_pod_name_ending_in_digits_has_no_ordinal() -> None:
    member = member_in(make_pod(), DEPLOYMENT_INDEXING)

    assert (member.has_ordinal, member.index) == (False, None)
    assert member.id == member_id("chat-7", None) != 7


def test_ipv6_address_is_bracketed() -> None:
    assert member_in(make_pod(status={"podIP": "fd00::7"})).address == "[fd00::7]:8080"


def test_member_round_trips_through_pod_metadata() -> None:
    assert member_in(annotated_pod()) == MEMBER


def test_unchanged_member_needs_no_metadata_changes() -> None:
    assert metadata_changes(annotated_pod(), MEMBER) == ({}, {})


def test_metadata_changes_contain_only_changed_labels() -> None:
    ready = msgspec.structs.replace(MEMBER, is_ready=True)

    assert metadata_changes(annotated_pod(), ready) == ({"hpa_scaling_ready": "1"}, {})


def test_metadata_from_before_a_container_restart_is_ignored() -> None:
    member = member_in(annotated_pod(**containers(main=1)))

    assert (member.boot, member.is_target, member.labels) == ("u/1", False, {})
    assert member.index == 3


def test_sidecar_restart_is_ignored() -> None:
    labels, annotations = metadata_changes(make_pod(), MEMBER)
    metadata = {"labels": labels, "annotations": annotations}
    pod = make_pod("main", metadata=metadata, status=containers(main=0, mesh=4))

    assert member_in(pod) == MEMBER


@pytest.mark.parametrize(
    "owner", [{"kind": "ReplicaSet", "name": "chat-5d9f"}, {"kind": "StatefulSet", "name": "chat"}]
)
def test_pod_of_the_workload_is_a_member_before_it_has_a_sidecar(owner) -> None:
    metadata = {"ownerReferences": [owner], "labels": {"pod-template-hash": "5d9f"}}

    assert member_in(make_pod(metadata=metadata)).started_ms == 0


def test_departed_pod_is_not_a_member_until_its_container_restarts() -> None:
    assert member_of(annotated_pod(has_left=True), INDEXING) is None
    assert member_in(annotated_pod(has_left=True, **containers(main=1))).boot == "u/1"
    assert annotated_pod(has_left=True).labels == {
        "hpa_scaling_target": "0",
        "hpa_scaling_ready": "0",
    }


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_terminated_pod_is_not_a_member(phase: str) -> None:
    assert member_of(annotated_pod(phase=phase), INDEXING) is None


def test_pending_pod_is_a_member_only_if_annotated() -> None:
    assert member_of(make_pod(status={"phase": "Pending"}), INDEXING) is None
    assert member_in(annotated_pod(phase="Pending")).is_alive


def test_terminating_pod_stays_ready_while_labelled_ready() -> None:
    serving = msgspec.structs.replace(MEMBER, is_ready=True)
    labels, annotations = metadata_changes(make_pod(), serving)
    deletion = {"deletionTimestamp": "2026-11-30T20:00:00Z"}
    member = member_in(
        make_pod(metadata={"labels": labels, "annotations": annotations, **deletion})
    )

    assert (member.is_stopping, member.is_alive, member.is_ready) == (True, False, True)


def test_a_container_that_does_not_run_is_not_alive() -> None:
    waiting = {
        "name": "main",
        "restartCount": 0,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
    }

    assert not member_in(annotated_pod(containerStatuses=[waiting])).is_alive


def test_labels_apply_without_a_member_annotation() -> None:
    labels = {"hpa_scaling_target": "1", "hpa_scaling_ready": "1"}

    member = member_in(make_pod(metadata={"labels": labels}))
    assert (member.is_target, member.is_ready) == (True, True)


@pytest.mark.parametrize("text", ["{", '{"restarts": "many"}', "null", "1"])
def test_malformed_annotation_is_ignored(text: str) -> None:
    pod = make_pod(metadata={"annotations": {ANNOTATION: text}})

    assert pod.member_annotation is None
    assert member_in(pod).boot == "u/0"


def test_pod_without_a_name_is_rejected() -> None:
    with pytest.raises(MalformedObjectError, match=r"metadata\.name"):
        decode_replica_pod(b"{}")


@pytest.mark.parametrize(("text", "cost"), [("-1000", -1000), ("7", 7), ("much", 0), ("", 0)])
def test_deletion_cost_is_read_from_the_annotation(text: str, cost: int) -> None:
    pod = make_pod(metadata={"annotations": {"controller.kubernetes.io/pod-deletion-cost": text}})

    assert member_in(pod).deletion_cost == cost


def test_pod_readiness_follows_the_ready_condition() -> None:
    """Labels have no effect."""
    unready = [{"type": "Ready", "status": "False"}, {"type": "Initialized", "status": "True"}]

    assert member_in(annotated_pod()).is_pod_ready
    assert not member_in(annotated_pod(conditions=unready)).is_pod_ready
    assert member_in(annotated_pod(conditions=unready)).is_target


def test_member_that_follows_victims_ranks_last_for_members_that_do_not():
    member = msgspec.structs.replace(MEMBER, follows_victims=True, may_hold_state=True)
    pod = annotated_pod(member)

    assert pod.member_annotation.id > max(MEMBER.id, 0xFFFFFFFF)
    assert member_in(pod) == member
