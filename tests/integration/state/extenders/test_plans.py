"""Plans that call scheduler extenders."""

import json
from typing import Any

import pytest

from springtide.apps.plan.run import PlanRequest, run
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.integration.state.extenders.harness import (
    CALLS,
    HEADER,
    LICENCE,
    LICENSED,
    accept_all,
    group,
    groups,
    licence_extender,
    licences,
    node,
    pod,
    requested_nodes,
    run_plan,
)
from tests.support.fakes.clock import FirstRng, FixedClock
from tests.support.fakes.scripted_server import ScriptedReply, scripted_server

ERROR = ScriptedReply(status=500)


@pytest.mark.exhaustive
def test_existing_and_template_nodes_are_sent_to_the_extender() -> None:
    with scripted_server(licences) as server:
        report = run_plan(
            [licence_extender(server)],
            node("a"),
            node("b", licences="1"),
            groups(group("a"), group("b"), group("c", licences="2")),
            *(pod(f"p{n}", amounts=LICENSED) for n in range(3)),
            pod("plain"),
        )

    assert [(fit.pod, fit.node) for fit in report.fitting] == [
        ("n/p0", "b"),
        ("n/plain", "a"),
    ]
    assert {row.name: row.size_after - row.size_before for row in report.groups} == {
        "a": 0,
        "b": 2,
        "c": 0,
    }
    (rejection,) = report.groups[0].objections
    assert (rejection.rule, rejection.reason) == ("ExtenderFilter", "no licence left")
    assert rejection.detail == f"from extender {server.url}/licences/"
    assert report.is_satisfied
    assert [requested_nodes(request) for _, request in server.requests] == [
        ["a", "b"],
        ["template-node-for-a", "template-node-for-b", "template-node-for-c"],
    ]
    assert {path for path, _ in server.requests} == {"/licences/filter"}


def test_nodes_are_sent_without_managed_fields_and_images() -> None:
    with scripted_server(licences) as server:
        run_plan(
            [licence_extender(server)],
            node("a", licences="1"),
            pod(amounts=LICENSED, labels={"l": "1"}, annotations={"x": "y"}),
        )

    ((_, request),) = server.requests
    sent = node("a", licences="1")
    del sent["apiVersion"], sent["kind"], sent["metadata"]["managedFields"]
    del sent["status"]["images"]
    assert request["Nodes"]["items"] == [sent]
    assert request["NodeNames"] is None
    assert request["Pod"]["metadata"]["annotations"] == {"x": "y"}
    assert "kind" not in request["Pod"]


def test_the_reason_of_an_extender_reaches_the_message() -> None:
    with scripted_server(licences) as server:
        report = run_plan(
            [licence_extender(server)],
            node("a"),
            node("b"),
            groups(group("a")),
            pod(amounts=LICENSED),
        )

    (stuck,) = report.stuck
    assert stuck.message == (
        "0/2 nodes are available: 2 no licence left. "
        "preemption: 0/2 nodes are available: 2 No preemption victims found for incoming pod."
    )
    assert stuck.closest is not None
    assert stuck.closest.reason == "no licence left"


def test_unresolvable_nodes_are_not_tried_for_preemption() -> None:
    def strict(_path: str, request: Any) -> dict[str, Any]:
        return {
            "FailedAndUnresolvableNodes": dict.fromkeys(requested_nodes(request), "no licence left")
        }

    with scripted_server(strict) as server:
        report = run_plan([licence_extender(server)], node("a"), pod(amounts=LICENSED))

    (stuck,) = report.stuck
    assert stuck.message == (
        "0/1 nodes are available: 1 no licence left. "
        "preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling."
    )


def test_pods_that_differ_for_the_extender_get_separate_calls() -> None:
    with scripted_server(licences) as server:
        run_plan(
            [licence_extender(server)],
            node("a", licences="1"),
            pod("p1", amounts=LICENSED, labels={"team": "a"}),
            pod("p2", amounts=LICENSED, labels={"team": "b"}),
            pod("p3", amounts=LICENSED, annotations={"tier": "b"}),
            pod("p4", amounts=LICENSED, annotations={"checksum/config": "1"}),
            pod("p5", amounts=LICENSED),
        )

    names = sorted(request["Pod"]["metadata"]["name"] for _, request in server.requests)
    assert names == ["p1", "p2", "p3", "p4"]


@pytest.mark.exhaustive
def test_replicas_of_a_manifest_share_one_call() -> None:
    template = {
        "metadata": {"labels": {"app": "a"}, "annotations": {"x": "y"}},
        "spec": {
            "restartPolicy": "Never",
            "containers": [{"name": "c", "resources": {"limits": {LICENCE: "1"}}}],
        },
    }
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "j", "namespace": "n"},
        "spec": {"parallelism": 20, "template": template},
    }

    with scripted_server(licences) as server:
        report = run_plan([licence_extender(server)], node("a", licences="1"), job)

    ((_, request),) = server.requests
    assert len(report.fitting) == 10
    assert request["Pod"]["metadata"]["annotations"] == {"x": "y"}
    assert request["Pod"]["metadata"]["ownerReferences"][0]["name"] == "j"
    assert request["Pod"]["spec"]["containers"][0]["resources"]["requests"] == {LICENCE: "1"}


def test_pods_of_another_scheduler_cause_no_calls() -> None:
    with scripted_server(licences) as server:
        report = run_plan(
            [licence_extender(server)], node("a"), pod(amounts=LICENSED, scheduler="other")
        )

    assert server.requests == []
    assert len(report.fitting) == 1


def test_the_extender_of_the_device_families_is_never_called() -> None:
    managed = [{"name": "nvidia.com/gpu", "ignoredByScheduler": True}]
    gpu = {"limits": {"nvidia.com/gpu": "1"}}

    with scripted_server(accept_all) as server:
        settings = {"urlPrefix": server.url, "filterVerb": "filter", "managedResources": managed}
        report = run_plan([settings], node("a"), pod(amounts=gpu))

    assert server.requests == []
    assert report.stuck[0].message.startswith("0/1 nodes are available: 1 node unregistered. ")
    assert [extender.treatment for extender in report.extenders] == ["Simulated"]
    assert "which Springtide simulates itself" in report.input.notes[0]


def test_uncalled_extenders_are_assumed_to_accept_and_noted() -> None:
    managed = [{"name": LICENCE}]
    extenders: list[dict[str, Any]] = [
        {"urlPrefix": "http://every", "filterVerb": "filter"},
        {"urlPrefix": "http://none", "filterVerb": "filter", "managedResources": managed},
        {"urlPrefix": "http://binder", "bindVerb": "bind"},
    ]

    report = run_plan(extenders, node("a"), pod("p"), pod("q"), calls=None)

    assert len(report.fitting) == 2
    assert [(extender.extender, extender.treatment) for extender in report.extenders] == [
        ("http://every", "Assumed")
    ]
    assert report.input.notes == (
        (
            "The scheduler extender http://every is assumed to accept every node for 2 pods; use "
            "--call-extenders to call it."
        ),
    )


@pytest.mark.parametrize(
    ("documents", "message"),
    [([], "the input has no KubeSchedulerConfiguration"), ([HEADER], "has none to call")],
)
def test_report_notes_that_there_is_no_extender_to_call(documents: list[Any], message: str) -> None:
    sources = [InputSource("in", json.dumps(document).encode()) for document in [*documents, pod()]]

    decoded = decode(sources, keeps_raws=True)
    report = run(decoded, PlanRequest(calls=CALLS), clock=FixedClock(), rng=FirstRng())

    (note,) = report.input.notes
    assert message in note


def test_an_extender_that_fails_stops_its_pods_and_no_others() -> None:
    with scripted_server(lambda *_: {"Error": "boom"}) as server:
        report = run_plan(
            [licence_extender(server)],
            node("a"),
            groups(group("a")),
            pod("p", amounts=LICENSED),
            pod("plain"),
        )

    (stuck,) = report.stuck
    assert [fit.pod for fit in report.fitting] == ["n/plain"]
    assert stuck.pods == ("n/p",)
    assert stuck.message == "boom"
    assert [(row.reason, row.detail) for row in stuck.groups] == [
        ("boom", f"from extender {server.url}/licences/")
    ]
    assert report.groups[0].size_after == 1
    (extender,) = report.extenders
    assert (extender.calls, extender.failures, extender.unanswered) == (1, 1, 0)
    assert not extender.is_missing


def test_extender_with_an_http_error_is_reported_as_missing() -> None:
    with scripted_server(lambda *_: ERROR) as server:
        report = run_plan([licence_extender(server)], node("a"), pod(amounts=LICENSED))

    (extender,) = report.extenders
    assert (extender.failures, extender.unanswered) == (1, 1)
    assert extender.is_missing


def test_failing_ignorable_extender_is_skipped_and_noted() -> None:
    with scripted_server(lambda *_: ERROR) as server:
        report = run_plan(
            [licence_extender(server, ignorable=True)], node("a"), pod(amounts=LICENSED)
        )

    (extender,) = report.extenders
    assert len(report.fitting) == 1
    assert not extender.is_missing
    assert report.input.notes == (
        (
            f"The scheduler extender {server.url}/licences/ failed once and was skipped, because "
            f"it is ignorable: failed filter with extender at URL {server.url}/licences/filter, "
            "code 500."
        ),
    )
