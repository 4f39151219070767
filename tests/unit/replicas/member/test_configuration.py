"""Reading, reloading and showing a member's configuration."""

import asyncio
import json
from decimal import Decimal
from pathlib import Path

import pytest

from springtide.cli.main import run as run_command
from springtide.replicas import SpringtideError, start_member
from springtide.replicas.engine.suggestions import suggest, suggest_truncated
from springtide.replicas.member.configuration import read_configuration, redact, watch_configuration
from springtide.replicas.wire.pods import decode_replica_pod
from springtide.runtime.virtual_time import run
from tests.support.builders.replica_manifests import configuration, settings
from tests.support.harness.members import fleet

URL = "http://127.0.0.1:1"


@pytest.fixture
def write(tmp_path):
    def write(**fields):
        path = tmp_path / "replicas.json"
        path.write_text(
            json.dumps(configuration(**{"store": {"etcd": {"endpoints": [URL]}}, **fields}))
        )
        return str(path)

    return write


def policy(**fields):
    return {"policies": {"custom": [{"metric": "rooms", **fields}]}}


def test_a_reload_reports_what_needs_a_restart_and_shows_the_values_in_use(write):
    path = write(prometheus={"url": URL})
    initial, reloaded = read_configuration(path), []

    async def work():
        async with fleet(1, initial.settings) as group:
            member = group.members["chat-0"]
            watcher = asyncio.create_task(
                watch_configuration(
                    path, initial, member.controller, on_reload=reloaded.append, log=member.log
                )
            )
            write(
                application={"stateful": URL},
                controller={"enabled": True, "stopGrace": "9s"},
                replicas={"max": 7},
            )
            await asyncio.sleep(16)
            watcher.cancel()
            return member.log

    lines = run(work())

    assert [config.value for config in reloaded] == [{**initial.value, "replicas": {"max": 7}}]
    assert len(lines.named("reloaded")) == 1
    (problem,) = lines.named("complaint")
    assert "prometheus, application, controller.stopGrace were not applied" in problem["message"]


def test_a_member_under_an_hpa_takes_nothing_from_a_file_for_the_leader(write):
    path = write(prometheus={"url": URL})
    initial, reloaded = read_configuration(path), []

    async def work():
        async with fleet(1, initial.settings) as group:
            member = group.members["chat-0"]
            write(
                scaler="leader",
                store={"kubernetes": {"selector": "app=chat"}},
                **policy(metric="hpa_inflight_requests", thresholds={"up": 1}),
            )
            watch = watch_configuration(
                path, initial, member.controller, on_reload=reloaded.append, log=member.log
            )
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(watch, 16)
            return member.log

    (problem,) = run(work()).named("complaint")

    assert reloaded == [initial]
    assert "scaler, and with it all other fields, were not applied" in problem["message"]


@pytest.mark.parametrize(("fields", "timeout"), [({}, "10s"), ({"timeout": "3s"}, "3s")])
def test_the_prometheus_timeout_defaults_to_the_pull_timeout(write, fields, timeout):
    config = read_configuration(write(prometheus={"url": URL, **fields}))

    assert config.document.prometheus.timeout == timeout


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"prometheus": {"url": URL, "headers": {"Authorization": "s3cret\n"}}}, "headers"),
        ({"prometheus": {"url": URL, "headers": {"Authorization": "s3creté"}}}, "headers"),
        ({"prometheus": {"url": URL, "headers": {"Authorization: s3cret": ""}}}, "headers"),
        (policy(aggregation={"operator": "count_values", "valueLabel": 'a"b'}), "valueLabel"),
        (policy(metric="a.b", exactNames=True), "a.b"),
        (policy(selectors={"a b": "c"}, exactNames=True), "selectors"),
        ({"application": {"stateful": URL}}, "application.stateful"),
        (policy(metric="room"), "rooms, which has no policy"),
    ],
)
def test_invalid_settings_are_rejected_without_showing_secrets(write, fields, field):
    async def work():
        async with start_member(write(**fields), metrics={"rooms": int}):
            pytest.fail("the member started")

    with pytest.raises(SpringtideError, match=field) as raised:
        asyncio.run(work())

    assert "s3cret" not in str(raised.value)


def test_secrets_are_redacted():
    value = {"prometheus": {"url": "https://me:s3cret@host/a@b", "headers": {"X-Key": "s3cret"}}}

    assert redact(value)["prometheus"] == {
        "url": "https://<redacted>@host/a@b",
        "headers": {"X-Key": "<redacted>"},
    }


def test_only_restarts_of_the_configured_container_count(write):
    config = read_configuration(
        write(store={"kubernetes": {"selector": "a=b", "container": "replicas"}})
    )
    status = {
        "containerStatuses": [{"name": "logs", "restartCount": 5}],
        "initContainerStatuses": [{"name": "replicas", "restartCount": 1}],
    }
    pod = json.dumps({"metadata": {"name": "chat-0"}, "status": status}).encode()

    assert (
        decode_replica_pod(pod, container=config.document.store.kubernetes.container).restarts == 1
    )


@pytest.mark.parametrize("formula", [suggest, suggest_truncated])
def test_fractional_thresholds_are_exact(formula):
    (custom,) = settings(**policy(thresholds={"up": 0.7, "down": 0.5})).custom

    assert [formula(Decimal(total), custom.up_per_replica) for total in ("2.1", "2.2")] == [3, 4]


def test_manifests_are_generated_for_a_ratio(capsys):
    path = Path(__file__).parents[3] / "cases" / "fractional-threshold" / "replicas.yaml"

    assert (
        run_command(["replicas", "manifest", f"--config={path}", "-n", "ml", "-l", "app=llm"]) == 0
    )
    assert "HorizontalPodAutoscaler" in capsys.readouterr().out
