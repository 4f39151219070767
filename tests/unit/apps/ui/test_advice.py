"""The page's waste and its advice: the same as the command's, and never that of another state."""

import msgspec
import pytest

from springtide.apps.ui.reports import ReportBuilder, derive
from springtide.apps.usage.report import UsageReport
from springtide.edge.machine import MachineWallClock
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from tests.support.builders.card_truth import WINDOW, cluster_of, random_truth, samples_of
from tests.support.builders.device_holders import NO_PODS, holder, waiting
from tests.support.builders.every_state import every_state_cluster, every_state_samples
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored
from tests.support.builders.scale_down import decoded
from tests.support.fakes.sample_store import measurement_of
from tests.support.harness.usage import usage_report

ONE_CAN_GO = "1 node can go, saving 730 per month; `springtide consolidate` lists it."
CLUSTER = (
    NO_PODS,
    node_groups(a={"price": 1}, b={"price": 1}, full={"price": 1}, cpu={"price": 2}),
    *(plain_node(name, {GPU: 1}) for name in ("a-0", "b-0", "full-0")),
    holder("crashing", "full-0", 1, main=waiting("CrashLoopBackOff")),
    stored("next", {GPU: 1}, nodeSelector={"pool": "full"}),
)


@pytest.fixture
def builder():
    return ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())


@pytest.fixture(scope="module")
def now_s():
    """A recent time that lies on no step."""
    return int(MachineWallClock().unix_s()) // 600 * 600 - 173


def derived(builder, objects, *, simulated_on):
    """Return the sections when the counts are of `objects`, and the savings of other objects."""
    reports = {}
    if simulated_on:
        earlier = builder.with_groups(decoded(list(simulated_on)))
        counted = builder.count(earlier)["counted"]
        reports["savings"] = builder.simulate("savings", earlier, counted)
    return derive(reports | builder.count(builder.with_groups(decoded(list(objects)))))


def advice(report):
    """Return the remedies of the idle pools, and the jobs that would start."""
    remedies = {item.owner: item.remedy for item in report.waste if item.kind == "Idle"}
    return remedies, [job for item in report.waste for job in item.would_start]


def removals(sections):
    items = msgspec.json.decode(sections["attention"])
    return [(i["title"], i["price"]) for i in items if i["title"].startswith("Remove")]


@pytest.mark.sampled
@pytest.mark.parametrize("seed", [None, *range(8)])
def test_final_usage_equals_the_commands(builder, now_s, seed):
    if seed is None:
        objects, samples = every_state_cluster(now_s), every_state_samples()
    else:
        objects, samples = cluster_of(random_truth(seed), now_s), samples_of(random_truth(seed))
    builder.measurement = measurement_of(samples, now_s, 60 * WINDOW)

    sections = builder.build(decoded(objects))

    expected = usage_report(builder.with_groups(decoded(objects)), builder.measurement)
    page = msgspec.json.decode(sections["usage"], type=UsageReport)
    assert msgspec.json.decode(sections["hasAdvice"])
    for name in "summary", "bill", "waste", "not_waste", "pools":
        assert getattr(page, name) == getattr(expected, name)


def test_counts_have_no_advice_before_the_simulation(builder):
    sections = derived(builder, CLUSTER, simulated_on=None)

    assert not sections["hasAdvice"]
    assert advice(sections["usage"]) == ({"NodeGroup/a": "", "NodeGroup/b": ""}, [])
    assert sections["usage"].summary == "3 of 3 devices do no work, which costs 2,190 per month."


def test_advice_stays_while_only_pods_without_devices_change(builder):
    changed = *CLUSTER, stored("logs", {}, nodeName="full-0")

    sections = derived(builder, changed, simulated_on=CLUSTER)

    remedies = {"NodeGroup/a": ONE_CAN_GO, "NodeGroup/b": ONE_CAN_GO}
    assert sections["hasAdvice"]
    assert advice(sections["usage"]) == (remedies, ["Pod/default/next"])
    assert "Removing 2 nodes saves 1,460 per month." in sections["usage"].summary


@pytest.mark.parametrize(
    ("added", "remedies", "jobs"),
    [
        (plain_node("a-1", {GPU: 1}), ("", ONE_CAN_GO), ["Pod/default/next"]),
        (
            plain_node("full-1", {GPU: 1}) | {"spec": {"unschedulable": True}},
            (ONE_CAN_GO, ONE_CAN_GO),
            [],
        ),
        (stored("late", {GPU: 1}), ("", ""), []),
    ],
    ids=["an idle pool grows", "the wasting pod's pool changes", "another job waits"],
)
def test_change_withdraws_the_advice_that_it_affects_and_the_sums(builder, added, remedies, jobs):
    sections = derived(builder, [*CLUSTER, added], simulated_on=CLUSTER)

    expected = dict(zip(("NodeGroup/a", "NodeGroup/b"), remedies, strict=True))
    assert not sections["hasAdvice"]
    assert advice(sections["usage"]) == (expected, jobs)
    assert "Removing" not in sections["usage"].summary


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (CLUSTER, []),
        ((*CLUSTER, plain_node("cpu-0")), [("Remove 1 node without devices", -1460)]),
        ((*CLUSTER[:2], plain_node("cpu-0")), [("Remove 1 node", -1460)]),
    ],
)
def test_attention_has_only_the_savings_that_the_waste_lacks(builder, objects, expected):
    assert removals(builder.build(decoded(list(objects)))) == expected


@pytest.mark.parametrize("is_measured", [True, False])
def test_node_that_works_without_a_request_is_not_to_be_removed(builder, now_s, is_measured):
    items = every_state_cluster(now_s)["items"]
    node = next(item for item in items if item.get("metadata", {}).get("name") == "stray-0")
    if is_measured:
        samples = [each for each in every_state_samples() if each[0]["Hostname"] == "stray-0"]
        builder.measurement = measurement_of(samples, now_s, 60 * WINDOW)

    sections = builder.build(decoded([NO_PODS, node_groups(stray={"price": 1}), node]))

    usage, consolidation = (msgspec.json.decode(sections[n]) for n in ("usage", "consolidation"))
    assert [node["name"] for node in consolidation["removable"]] == ["stray-0"]
    assert removals(sections) == []
    assert ("Removing 1 node" in usage["summary"]) is not is_measured
    assert msgspec.json.decode(sections["workingNodes"]) == (["stray-0"] if is_measured else [])


def test_only_nodes_that_change_are_listed_anew(builder):
    def nodes(*objects):
        listed = builder.count(builder.with_groups(decoded(list(objects))))["nodes"]
        return {node.name: node for node in listed}

    before = nodes(*CLUSTER)
    after = nodes(*CLUSTER, holder("new", "a-0", 1))

    assert [name for name in before if after[name] is not before[name]] == ["a-0"]
    assert [name for name, node in after.items() if hasattr(node, "findings")] == ["full-0"]
