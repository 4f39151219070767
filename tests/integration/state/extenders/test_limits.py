"""Timeouts, call limits and TLS for extender calls."""

import base64
import ssl
from collections.abc import Mapping
from typing import Any

import pytest
import trustme

from springtide.apps.plan.report import PlanReport
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.wire.errors import InvalidDocumentError
from tests.integration.state.extenders.harness import (
    CALLS,
    LICENSED,
    licence_extender,
    licences,
    node,
    pod,
    run_plan,
)
from tests.support.fakes.scripted_server import ScriptedReply, scripted_server


def test_call_is_bounded_by_the_http_timeout() -> None:
    with scripted_server(lambda *_: ScriptedReply(hangs=True)) as server:
        report = run_plan(
            [licence_extender(server, httpTimeout="30ms")], node("a"), pod(amounts=LICENSED)
        )

    assert report.stuck[0].message == (
        f'Post "{server.url}/licences/filter": no response within 0.03 s'
    )


def test_call_is_bounded_by_the_budget() -> None:
    with scripted_server(lambda *_: ScriptedReply(hangs=True)) as server:
        report = run_plan(
            [licence_extender(server)],
            node("a"),
            pod(amounts=LICENSED),
            calls=ExtenderCallOptions(budget_s=0.03),
        )

    assert report.stuck[0].message == (
        "extender budget exhausted: calls took 0.03 s; raise --extender-budget"
    )
    assert report.extenders[0].is_missing


@pytest.mark.exhaustive
def test_no_more_calls_are_made_than_allowed() -> None:
    pods = [pod(f"p{n}", amounts=LICENSED, labels={"n": str(n)}) for n in range(9)]

    with scripted_server(licences) as server:
        report = run_plan(
            [licence_extender(server)], node("a"), *pods, calls=ExtenderCallOptions(calls_max=6)
        )

    assert len(server.requests) == 6
    assert report.extenders[0].calls == 6
    assert {entry.message for entry in report.stuck} == {
        (
            "0/1 nodes are available: 1 no licence left. preemption: "
            "0/1 nodes are available: 1 No preemption victims found for incoming pod."
        ),
        "extender budget exhausted: 6 calls were made; raise --extender-max-calls",
    }


def test_unreachable_extender_is_not_called_for_every_pod() -> None:
    pods = [pod(f"p{n}", amounts=LICENSED, labels={"n": str(n)}) for n in range(20)]
    with scripted_server(licences) as server:
        pass

    report = run_plan([licence_extender(server)], node("a"), *pods)

    (extender,) = report.extenders
    assert (extender.calls, extender.failures) == (4, 20)
    assert "Connection refused" in extender.error
    assert server.requests == []


AUTHORITY = trustme.CA()


def plan_over_tls(change: Mapping[str, Any], *, calls: ExtenderCallOptions = CALLS) -> PlanReport:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    AUTHORITY.issue_cert("127.0.0.1").configure_cert(context)
    with scripted_server(licences, tls=context) as server:
        return run_plan(
            [licence_extender(server, **change)],
            node("a", licences="1"),
            pod(amounts=LICENSED),
            calls=calls,
        )


def ca_data() -> str:
    return base64.b64encode(AUTHORITY.cert_pem.bytes()).decode()


def test_configured_ca_is_trusted() -> None:
    report = plan_over_tls({"enableHTTPS": True, "tlsConfig": {"caData": ca_data()}})

    assert len(report.fitting) == 1
    assert report.problems == ()


def test_untrusted_server_certificate_fails_the_call() -> None:
    report = plan_over_tls({})

    assert "certificate is not valid" in report.stuck[0].message
    assert report.extenders[0].is_missing


def test_missing_ca_skips_verification_and_reports_a_problem() -> None:
    report = plan_over_tls({"enableHTTPS": True})

    (problem,) = report.problems
    assert len(report.fitting) == 1
    assert problem.field == "extenders[0].enableHTTPS"
    assert "certificate is not verified" in problem.message


def test_strict_tls_rejects_a_missing_ca() -> None:
    with pytest.raises(InvalidDocumentError, match=r"extenders\[0\].enableHTTPS.*strict-tls"):
        plan_over_tls({"enableHTTPS": True}, calls=ExtenderCallOptions(is_strict_tls=True))


def test_missing_ca_file_is_an_input_error() -> None:
    message = r"extenders\[0\].tlsConfig.caFile: The extender cannot be called: nowhere.pem"

    with pytest.raises(InvalidDocumentError, match=message):
        plan_over_tls({"tlsConfig": {"caFile": "nowhere.pem"}})
