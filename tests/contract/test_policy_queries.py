"""Generated policy queries and alerts, evaluated by a real Prometheus."""

import asyncio
import shutil

import pytest
from msgspec.structs import replace

from springtide.edge.machine import MachineWallClock
from springtide.replicas.apps.manifests.alerts import AlertScope, alerts
from springtide.replicas.engine.config import policies, query_config
from springtide.replicas.engine.queries import HEARTBEAT, joint_query
from springtide.replicas.engine.validity import UnknownValue, ValidityContext, validate_result
from springtide.replicas.prometheus import PrometheusClient, PrometheusConfig
from tests.support.builders.replica_manifests import settings
from tests.support.harness.prometheus import real_prometheus, run_query

pytestmark = pytest.mark.e2e


def samples(metric, values, *, workload="chat", member="service_instance_id", **labels):
    """Return one sample per member in the exposition format."""
    labels |= {"hpa_target_name": workload}
    shared = ",".join(f'{name}="{value}"' for name, value in labels.items())
    return "".join(
        f'{metric}{{{shared},{member}="m{index}"}} {value}\n' for index, value in enumerate(values)
    )


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    program = shutil.which("prometheus")
    if program is None:
        pytest.skip("there is no prometheus on the path")
    now = MachineWallClock().unix_s()
    exposition = [
        samples(HEARTBEAT, [now] * 3),
        samples("partial", [90] * 2),
        samples("rooms", [10] * 3, kind="voice"),
        samples("rooms", [5] * 3, kind="text"),
        samples("by_target", [90] * 3, member="instance"),
        samples("by_target_partial", [90] * 2, member="instance"),
        samples("shared", [1] * 3, k8s_namespace_name="my-staging"),
        samples("shared", [600] * 3, k8s_namespace_name="prod"),
        samples("a__b", [2] * 3, c__d="e"),
        samples("hpa_rule_cpu_permillage", [500] * 3),
        samples(HEARTBEAT, [now, now, now - 200], workload="crashed"),
        samples("rooms", [150, 150, 90], workload="crashed"),
    ]
    for workload, indexes in (("chat", [1, 2, 3]), ("crashed", [1, 2])):
        pods = {"workload": workload, "member": "instance"}
        exposition += [
            samples("up", [1] * 3, job=job, **pods) for job in ("sidecar", "application")
        ]
        exposition += [
            samples(name, indexes, **pods) for name in ("hpa_stateful_index", "hpa_expect_replicas")
        ]
    with real_prometheus(
        program, tmp_path_factory.mktemp("prometheus"), "".join(exposition), honor_labels=True
    ) as address:
        yield address


def verdicts(url, configured, workload="chat"):
    """Return the total or the rejection reason, for scaling up and down."""
    config = settings(
        workload={"name": workload, "kind": "", "apiVersion": ""}, policies=configured
    )
    (policy,) = policies(config)

    async def query():
        async with PrometheusClient(PrometheusConfig(url=url, timeout_s=20.5)) as client:
            return await client.answer(
                joint_query(policy, replace(query_config(config), namespace="my-staging"))
            )

    result = asyncio.run(query())
    values = validate_result(
        policy,
        result,
        ValidityContext(now_ms=int(MachineWallClock().unix_s() * 1000), members_expected=3),
    )
    return tuple(
        value.label if isinstance(value, UnknownValue) else value
        for value in (values.up, values.down)
    )


def summed(metric, **fields):
    return {"custom": [{"metric": metric, "aggregation": {"operator": "sum"}, **fields}]}


LAST = [{"name": "last_over_time", "range": "1m"}]
CASES = {
    "a member lacks the metric": (summed("partial"), (180, "coverage")),
    "a member lacks it over a range": (summed("partial", functions=LAST), (180, "coverage")),
    "sparse": (summed("partial", validity={"sparse": True}), (180, 180)),
    "empty means zero": (summed("nothing", validity={"emptyMeans": "zero"}), (0, 0)),
    "no member label": (summed("by_target"), (270, 270)),
    "no member label, a target is down": (summed("by_target_partial"), (180, "coverage")),
    "selector on the metric's own label": (summed("rooms", selectors={"kind": "voice"}), (30, 30)),
    "another namespace": (summed("shared"), (3, 3)),
    "all namespaces": (summed("shared", withoutSelectors=["k8s_namespace_name"]), (1803, 1803)),
    "exact names": (summed("a__b", selectors={"c__d": "e"}, exactNames=True), (6, 6)),
    "built-in": ({"cpu": {}}, (1500, 1500)),
}


@pytest.mark.parametrize(("configured", "expected"), CASES.values(), ids=CASES)
def test_policy_verdicts(url, configured, expected):
    assert verdicts(url, configured) == expected


def test_fresh_members_justify_a_scale_up_while_one_is_stale(url):
    assert verdicts(url, summed("rooms"), "crashed") == (300, "stale")


@pytest.mark.parametrize(
    ("scope", "expected"), [(AlertScope(), ["crashed"]), (AlertScope(name="chat"), [])]
)
def test_alerts_ignore_unrelated_targets_and_second_ports(url, scope, expected):
    firing = {
        alert.name.removeprefix("SpringtideReplicas"): [
            row.metric.get("hpa_target_name") for row in run_query(url, alert.expression).elements
        ]
        for alert in alerts(scope)
    }

    assert (firing["NumberMissing"], firing["IndexMissing"]) == ([], expected)
