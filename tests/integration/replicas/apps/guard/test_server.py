"""The guard over TLS: scale-down decisions and their data sources."""

import ssl
from pathlib import Path

import pytest
from msgspec.structs import replace

from springtide.replicas.apps.guard import GuardTimeouts
from springtide.replicas.wire.scale_review import ScaledWorkloadRef
from tests.support.builders.admission_reviews import hpa_review, review, scale_review
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply, prometheus
from tests.support.harness.adapter import FakeAuthApi, S
from tests.support.harness.extender import run, until
from tests.support.harness.guard import GUARDED, MARK, running_guard, workload

DOWN = PromReply(status=503, body=b'{"status":"error","errorType":"unavailable","error":"down"}')


def members(api: FakePrometheus, *indices: int, target: str = "chat") -> None:
    """Publish the indexes of stateful members."""
    for ordinal, index in enumerate(indices):
        api.put_member(S, index, member=f"{target}-{ordinal}", target=target)


def corrupt(path: str) -> None:
    """Simulate a partly written file."""
    Path(path).write_text("no key", encoding="utf-8")


@pytest.mark.exhaustive
def test_denies_a_scale_down_that_removes_state_and_names_what_to_wait_for(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=3)

    async def work(api: FakePrometheus) -> None:
        members(api, 1, 2, 0)
        async with running_guard(tmp_path, auth_api, api) as guard:
            denied = await guard.review(scale_review(3, 1))
            drained = await guard.review(scale_review(3, 2))
            direct = await guard.reason(
                review(
                    "statefulsets",
                    name="chat",
                    old={"spec": {"replicas": 3}},
                    new={"spec": {"replicas": 0}},
                )
            )

            assert denied[0] is False
            assert denied[1].startswith("HoldsState: StatefulSet game/chat cannot be scaled to 1: ")
            assert "Wait until it is drained" in denied[1]
            assert drained == (True, "")
            assert direct == "HoldsState"
            (line, _) = guard.log.of("lowering_refused")
            assert (line["user"], line["replicas"]) == ("somebody", 1)

    with prometheus() as api:
        run(work(api))


def test_exempt_users_are_allowed_and_logged(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=2)

    async def work(api: FakePrometheus) -> None:
        members(api, 1, 2)
        async with running_guard(tmp_path, auth_api, api) as guard:
            reasons = [
                await guard.reason(scale_review(2, 1, user="operator")),
                await guard.reason(scale_review(2, 1, groups=("system:masters",))),
                await guard.reason(
                    scale_review(
                        2, 1, user="system:serviceaccount:kube-system:horizontal-pod-autoscaler"
                    )
                ),
            ]

            assert reasons == ["", "", "HoldsState"]
            assert len(guard.log.of("lowering_let_pass")) == 2
            _, text = await guard.get("/metrics")
            assert 'springtide_guard_reviews_total{outcome="exempt"} 2.0' in text

    with prometheus() as api:
        run(work(api))


def test_denies_an_hpa_maximum_that_would_remove_replicas_with_state(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=3)

    async def work(api: FakePrometheus) -> None:
        members(api, 1, 2, 3)
        async with running_guard(tmp_path, auth_api, api) as guard:
            reasons = {
                "lowered": await guard.reason(hpa_review(2, before=40)),
                "enough": await guard.reason(hpa_review(3, before=40)),
                "raised": await guard.reason(hpa_review(2, before=1)),
                "new": await guard.reason(hpa_review(2)),
                "new and enough": await guard.reason(hpa_review(3)),
                "elsewhere": await guard.reason(hpa_review(2, kind="Rollout", version="a.io/v1")),
            }

            assert reasons == {
                "lowered": "HoldsState",
                "enough": "",
                "raised": "",
                "new": "HoldsState",
                "new and enough": "",
                "elsewhere": "",
            }

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_unknown_floor_denies_scale_down_and_allows_scale_up(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=3)

    async def work(api: FakePrometheus) -> None:
        async with running_guard(tmp_path, auth_api, api) as guard:
            no_samples = await guard.reason(scale_review(3, 2))
            members(api, 1, 0)
            api.fails_with = DOWN
            down = await guard.review(scale_review(3, 2))
            raised = await guard.reason(scale_review(3, 4))
            emptied = await guard.reason(scale_review(3, 0, user="operator"))

            assert (no_samples, raised, emptied) == ("FloorUnknown", "", "")
            assert down[1].startswith("FloorUnknown: StatefulSet game/chat cannot be scaled to 2")

    with prometheus() as api:
        run(work(api))


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("marks", "reason"),
    [
        ({"labels": {MARK: "true"}}, "HoldsState"),
        ({"annotations": {MARK: "true"}, "labels": {MARK: "false"}}, "HoldsState"),
        ({"annotations": {MARK: "false"}}, ""),
        ({"annotations": None}, ""),
        ({}, ""),
    ],
)
def test_label_or_annotation_opts_a_workload_in(
    marks: dict[str, object], reason: str, tmp_path: Path
) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=2, marks=marks)

    async def work(api: FakePrometheus) -> None:
        members(api, 1, 2)
        async with running_guard(tmp_path, auth_api, api) as guard:
            assert await guard.reason(scale_review(2, 1)) == reason

    with prometheus() as api:
        run(work(api))


def test_listed_workloads_and_deployments_are_guarded(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=2, marks={})
    workload(auth_api, "web", replicas=2, resource="deployments")
    listed = frozenset({ScaledWorkloadRef(kind="StatefulSet", namespace="game", name="chat")})

    async def work(api: FakePrometheus) -> None:
        members(api, 1, 2)
        members(api, 1, 2, target="web")
        async with running_guard(
            tmp_path, auth_api, api, settings=replace(GUARDED, listed=listed)
        ) as guard:
            assert await guard.reason(scale_review(2, 1)) == "HoldsState"
            assert await guard.reason(scale_review(2, 1, name="web", resource="deployments"))
            assert await guard.reason(scale_review(2, 1, name="other")) == ""

    with prometheus() as api:
        run(work(api))


def test_unreadable_workload_is_treated_as_guarded(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    auth_api.is_down = True

    async def work(api: FakePrometheus) -> None:
        async with running_guard(tmp_path, auth_api, api) as guard:
            assert await guard.reason(scale_review(2, 1)) == "WorkloadUnread"
            assert await guard.reason(hpa_review(2)) == "WorkloadUnread"
            assert await guard.reason(scale_review(2, 3)) == ""
            assert guard.log.of("workload_unread")

    with prometheus() as api:
        run(work(api))


def test_timed_out_lookup_denies_the_scale_down(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=2)
    zero_timeout = replace(GUARDED, deadlines=GuardTimeouts(request_s=0.0, drain_s=1.0))

    async def work(api: FakePrometheus) -> None:
        async with running_guard(tmp_path, auth_api, api, settings=zero_timeout) as guard:
            assert await guard.reason(scale_review(2, 1)) in ("FloorUnknown", "WorkloadUnread")

    with prometheus() as api:
        run(work(api))


def test_invalid_admission_review_is_denied_with_a_message(tmp_path: Path) -> None:
    async def work(api: FakePrometheus) -> None:
        async with running_guard(tmp_path, FakeAuthApi(), api) as guard:
            is_allowed, message = await guard.review(b"{}")
            invalid = await guard.review(hpa_review(3, target=""))

            assert not is_allowed
            assert message.startswith("Invalid AdmissionReview: ")
            assert invalid[0] is False

    with prometheus() as api:
        run(work(api))


def test_probes_need_neither_prometheus_nor_the_cluster(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    auth_api.is_down = True

    async def work(api: FakePrometheus) -> None:
        api.fails_with = DOWN
        async with running_guard(tmp_path, auth_api, api) as guard:
            for path in ("/healthz", "/livez", "/readyz"):
                assert await guard.get(path) == (200, "ok")

    with prometheus() as api:
        run(work(api))


def test_renewed_certificate_is_served_without_a_restart(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    workload(auth_api, "chat", replicas=2, marks={})

    async def work(api: FakePrometheus) -> None:
        async with running_guard(tmp_path, auth_api, api) as guard:
            corrupt(guard.pki.files.key)
            await until(lambda: bool(guard.log.of("certificate_unusable")))
            with_old_certificate = await guard.reason(scale_review(2, 1))
            other = type(guard.pki)(tmp_path, auth_api)
            await until(lambda: bool(guard.log.of("certificate_renewed")))

            with pytest.raises(ssl.SSLCertVerificationError):
                await guard.review(scale_review(2, 1))
            guard.pki = other
            assert (with_old_certificate, await guard.reason(scale_review(2, 1))) == ("", "")

    with prometheus() as api:
        run(work(api))
