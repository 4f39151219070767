"""ReplicasConfiguration decoding, validation and warnings."""

from pathlib import Path
from typing import Any

import msgspec
import pytest
import yaml

from springtide.replicas.engine.config import (
    export_rules,
    initial_windows,
    label_rules,
    leadership_timing,
    policies,
    policy_windows_after_reload,
    query_config,
    recovery_config,
    round_config,
    windows_after_reload,
)
from springtide.replicas.engine.policy_limits import PolicyWindows
from springtide.replicas.engine.queries import value_query
from springtide.replicas.engine.stabilization import Recommendation, StabilizationWindows
from springtide.replicas.model.behavior import LEGACY, SAFE, IndexAllocation, Publication, Rounding
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import (
    LabelMatcher,
    MatchOperator,
    PolicyFallback,
    RangeCall,
    RangeFunction,
)
from springtide.replicas.model.settings import ReplicaSettings, WindowSettings
from springtide.replicas.wire.config.lint import ConfigLintWarning, lint
from springtide.replicas.wire.config.replicas import read_document, read_replicas
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

ROOT = Path(__file__).resolve().parents[5]
ORIGIN = Origin(source="replicas.yaml")

DEPLOYED: dict[str, Any] = {
    "controller": {"enabled": True},
    "replicas": {"min": 2, "max": 3000},
    "scaleUp": {"window": "60s"},
    "scaleDown": {"window": "60s"},
    "metrics": {
        "enabled": True,
        "pullInterval": "20s",
        "pullRetryInterval": "5s",
        "lookBackPermille": 5000,
    },
    "policies": {
        "cpu": {"thresholds": {"up": 600, "down": 500}},
        "memory": {"thresholds": {"up": 2576980377, "down": 1932735283}},
        "recentTasks": {},
    },
}


def document(**fields: Any) -> dict[str, Any]:
    """Return a document with these fields."""
    return {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "ReplicasConfiguration",
        "workload": {"name": "chat"},
        **fields,
    }


def read(**fields: Any) -> ReplicaSettings:
    """Return the settings of a document with these fields."""
    return read_replicas(document(**fields), origin=ORIGIN)


def custom(**fields: Any) -> dict[str, Any]:
    """Return the fields of a document with one custom policy."""
    return {"policies": {"custom": [{"metric": "rooms", **fields}]}}


def test_defaults_are_disabled_and_set_no_limits() -> None:
    settings = read()

    assert not settings.is_enabled
    assert settings.knobs == SAFE
    assert (settings.pull.interval_ms, settings.pull.retry_ms) == (180_000, 30_000)
    assert settings.pull.look_back_permille == 4500
    assert settings.windows == WindowSettings()
    assert settings.labels.is_led
    assert settings.limits == ReplicaLimits()


def test_deployed_configuration_is_decoded() -> None:
    settings = read(**DEPLOYED)

    assert settings.is_enabled
    assert (settings.pull.interval_ms, settings.pull.retry_ms) == (20_000, 5_000)
    assert query_config(settings).look_back_s == 50
    assert settings.windows == WindowSettings(up_ms=60_000, down_ms=60_000)
    assert settings.limits.minimum == 2
    assert settings.cancel_after_ms == 60_000


def test_built_in_policies_have_their_metrics_and_their_query() -> None:
    settings = read(**DEPLOYED, workload={"name": "chat", "service": "chat"})

    cpu, memory, tasks = policies(settings)

    assert (cpu.name, memory.name) == ("hpa_rule_cpu", "hpa_rule_memory")
    assert cpu.validity.is_zero_unknown
    assert not tasks.validity.is_zero_unknown
    assert value_query(memory, query_config(settings)) == (
        "sum by (service_name) (last_over_time(hpa_rule_memory_bytes"
        '{hpa_target_api_version="apps/v1",hpa_target_kind="StatefulSet",hpa_target_name="chat",service_name="chat"}[50s]))'
    )


def test_selector_is_a_string_or_an_operator_and_value() -> None:
    selectors = {"zone": "b", "shard": {"op": "!~", "value": "x.*"}}

    settings = read(metrics={"selectors": selectors})

    assert settings.pull.selectors == (
        LabelMatcher(label="zone", value="b"),
        LabelMatcher(label="shard", value="x.*", operator=MatchOperator.NOT_REGEX),
    )


def test_functions_and_validity_are_read() -> None:
    fields = custom(
        functions=[{"name": "rate", "range": "1m"}],
        validity={"dataAgeMax": "90s", "emptyMeans": "zero", "zeroMeans": "unknown"},
    )

    (policy,) = read(**fields).custom

    assert policy.functions == (RangeCall(RangeFunction.RATE, 60),)
    assert policy.validity.data_age_max_ms == 90_000
    assert policy.validity.is_empty_zero
    assert policy.validity.is_zero_unknown


def test_a_policy_has_its_own_steps_and_windows() -> None:
    fields = custom(stepMax={"up": 4, "down": 1}, window={"up": "60s", "down": "5m"})

    (policy,) = read(**fields).custom

    assert (policy.step_up_max, policy.step_down_max) == (4, 1)
    assert (policy.window_up_ms, policy.window_down_ms) == (60_000, 300_000)


def test_policy_fallback_is_decoded() -> None:
    (policy,) = read(**custom(fallback={"replicas": 5})).custom

    assert policy.fallback == PolicyFallback(replicas=5, failures=3)


def test_export_rules_limit_status_age_and_legacy_followers_do_not_export() -> None:
    default, legacy = read(metrics={"statusMaxAge": "90s"}), read(profile="legacy")

    assert export_rules(default).status_age_ms_max == 90_000
    assert export_rules(default).linger_ms == 25_000
    assert not export_rules(legacy).knobs.do_followers_export
    assert export_rules(read(profile="legacy", followersExport=True)).knobs.do_followers_export


def test_recovery_config_follows_the_scale_down_window_and_mode() -> None:
    assert recovery_config(read(scaleDown={"window": "90s"})).window_down_ms == 90_000
    assert not recovery_config(read(mode="observe")).compares_labels


def test_deployment_coordination_is_opt_in() -> None:
    workload = {"name": "chat", "kind": "Deployment"}

    settings = read(workload=workload, deployment={"coordination": True})

    assert settings.is_coordinated
    assert settings.knobs.waits_for_drain
    assert not read(workload=workload).is_coordinated


def test_max_data_age_defaults_to_three_export_intervals() -> None:
    (policy,) = read(metrics={"exportInterval": "30s"}, **custom()).custom

    assert policy.validity.data_age_max_ms == 90_000


def test_profile_settings_can_be_overridden_individually() -> None:
    settings = read(profile="legacy", rounding="ceil", scaleUpPublish="early", preemptUp=True)

    assert settings.knobs == msgspec.structs.replace(
        LEGACY, rounding=Rounding.CEIL, publication=Publication.EARLY, preempt_up=True
    )


INVALID: dict[str, tuple[dict[str, Any], str, str]] = {
    "an average with a threshold": (
        custom(aggregation={"operator": "avg"}, thresholds={"up": 5}),
        "policies.custom[0].aggregation.operator",
        "use sum",
    ),
    "an average in a query": (
        custom(query="avg(rooms)", thresholds={"down": 5}),
        "policies.custom[0].query",
        "semantics: total",
    ),
    "down threshold above up": (
        {"policies": {"cpu": {"thresholds": {"up": 600, "down": 700}}}},
        "policies.cpu.thresholds.down",
        "lower it",
    ),
    "a negative threshold": (
        custom(thresholds={"up": -1}),
        "policies.custom[0].thresholds.up",
        "use 0 to 2^63 - 1",
    ),
    "no name": ({"workload": {"name": ""}}, "workload.name", "a name is required"),
    "another kind": ({"kind": "Deployment"}, "kind", "kind: ReplicasConfiguration"),
    "min above max": ({"replicas": {"min": 5, "max": 4}}, "replicas.min", "lower it"),
    "a negative bound": ({"replicas": {"min": -1}}, "replicas.min", "use 0 for no limit"),
    "a negative step": ({"scaleDown": {"stepMax": -1}}, "scaleDown.stepMax", "use 0"),
    "a negative step of a policy": (
        custom(stepMax={"down": -1}),
        "policies.custom[0].stepMax.down",
        "use 0 for no limit",
    ),
    "a fallback of no replicas": (
        custom(fallback={"replicas": -1}),
        "policies.custom[0].fallback.replicas",
        "use 0 for no fallback",
    ),
    "a fallback at once": (
        custom(fallback={"failureThreshold": 0}),
        "policies.custom[0].fallback.failureThreshold",
        "use 1 to 1000",
    ),
    "no window of a policy": (
        custom(window={"up": "soon"}),
        "policies.custom[0].window.up",
        "use a value like 30s",
    ),
    "coordination of a set that has an order": (
        {"deployment": {"coordination": True}},
        "deployment.coordination",
        "remove this",
    ),
    "no duration": ({"schedule": {"period": "60"}}, "schedule.period", "use a value like 30s"),
    "a retry after the pull": (
        {"metrics": {"pullInterval": "5s", "pullRetryInterval": "6s"}},
        "metrics.pullRetryInterval",
        "shorten it",
    ),
    "a lease that is over at once": (
        {"controller": {"leaseTtl": "1s"}},
        "controller.leaseTtl",
        "use at least 2s",
    ),
    "a retry too soon": (
        {"metrics": {"pullRetryInterval": "10ms"}},
        "metrics.pullRetryInterval",
        "use at least 1s",
    ),
    "parts of a second": (
        {"metrics": {"exportInterval": "1500ms"}},
        "metrics.exportInterval",
        "use whole seconds",
    ),
    "without its scope": (
        {"metrics": {"withoutSelectors": ["zone", "hpa_target_name"]}},
        "metrics.withoutSelectors[1]",
        "remove it from this list",
    ),
    "without its scope in a policy": (
        custom(selectors={"hpa_target_name": {"op": "=~", "value": ".*"}}),
        'policies.custom[0].selectors["hpa_target_name"]',
        "use one exact name",
    ),
    "twice": (
        {"policies": {"custom": [{"metric": "a"}, {"metric": "a"}]}},
        "policies.custom[1].metric",
        "duplicate policy",
    ),
    "no metric": ({"policies": {"custom": [{}]}}, "policies.custom[0].metric", "set its name"),
    "by and without": (
        custom(aggregation={"operator": "sum", "by": ["a"], "without": ["b"]}),
        "policies.custom[0].aggregation.without",
        "remove one",
    ),
    "topk of none": (
        custom(aggregation={"operator": "topk"}),
        "policies.custom[0].aggregation.k",
        "use 1 or more",
    ),
    "values without a label": (
        custom(aggregation={"operator": "count_values"}),
        "policies.custom[0].aggregation.valueLabel",
        "requires a label name",
    ),
    "a range of nothing": (
        custom(functions=[{"name": "rate", "range": "0s"}]),
        "policies.custom[0].functions[0].range",
        "use at least 1s",
    ),
    "more than all members": (
        custom(validity={"coverageDownPermille": 1001}),
        "policies.custom[0].validity.coverageDownPermille",
        "use 0 to 1000",
    ),
    "an empty range of values": (
        custom(validity={"valueMin": 2, "valueMax": 1}),
        "policies.custom[0].validity.valueMin",
        "lower it",
    ),
    "a misspelt field": ({"replica": {}}, "replica", 'did you mean "replicas"'),
    "a misspelt comparison": (
        {"metrics": {"selectors": {"zone": {"op": "~", "value": "b"}}}},
        'metrics.selectors["zone"].op',
        'did you mean "=~"',
    ),
    "a misspelt field of a comparison": (
        {"metrics": {"selectors": {"zone": {"opp": "=", "value": "b"}}}},
        'metrics.selectors["zone"].opp',
        'did you mean "op"',
    ),
    "a number where a text belongs": (
        {"metrics": {"selectors": {"zone": 5}}},
        'metrics.selectors["zone"]',
        "put it in quotes",
    ),
    "a list": ({"policies": []}, "policies", "expected a map"),
    "a misspelt function": (
        custom(functions=[{"name": "rates", "range": "1m"}]),
        "policies.custom[0].functions[0].name",
        'did you mean "rate"',
    ),
}


@pytest.mark.parametrize(("fields", "path", "remedy"), INVALID.values(), ids=INVALID)
def test_validation_error_names_the_field_and_the_remedy(
    fields: dict[str, Any], path: str, remedy: str
) -> None:
    with pytest.raises(InvalidDocumentError) as caught:
        read(**fields)

    assert caught.value.field == path
    assert remedy in caught.value.reason


def test_too_many_policies_are_rejected() -> None:
    many = [{"metric": f"m{index}"} for index in range(257)]

    with pytest.raises(InvalidDocumentError, match="at most 256"):
        read(policies={"custom": many})


def test_avg_aggregation_is_accepted_with_total_semantics() -> None:
    fields = custom(aggregation={"operator": "avg"}, thresholds={"up": 5}, semantics="total")

    assert read(**fields).custom[0].up_per_replica == 5


LINT_CASES: dict[str, tuple[dict[str, Any], str, str]] = {
    "a counter without a rate": (
        custom(type="counter"),
        "policies.custom[0].functions",
        "rate or increase",
    ),
    "unchecked": (
        custom(query='x{hpa_target_name="chat"}'),
        "policies.custom[0].coverageQuery",
        "set coverageQuery and ageQuery",
    ),
    "no age": (
        custom(query='x{hpa_target_name="chat"}', coverageQuery="count(y)"),
        "policies.custom[0].ageQuery",
        "set coverageQuery",
    ),
    "unscoped": (
        custom(query="x", coverageQuery="count(y)", ageQuery="z"),
        "policies.custom[0].query",
        "add an hpa_target_name matcher",
    ),
    "a quantile of each": (
        custom(
            query='histogram_quantile(0.9, rate(x_bucket{hpa_target_name="chat"}[1m]))',
            coverageQuery="count(y)",
            ageQuery="z",
        ),
        "policies.custom[0].query",
        "aggregate the buckets first",
    ),
    "a short period": (
        {"controller": {"enabled": True}, "schedule": {"period": "60s"}},
        "schedule.period",
        "use 65s or more",
    ),
    "a window within two pulls": (
        {"scaleDown": {"window": "60s"}, "metrics": {"pullInterval": "90s"}},
        "scaleDown.window",
        "only one poll; use 90s or more",
    ),
    "a short grace": (
        {"controller": {"stopGrace": "90s"}, "schedule": {"startDelay": "60s", "period": "60s"}},
        "controller.stopGrace",
        "use 120s or more",
    ),
    "a quiet time without a grace": (
        {
            "application": {"requests": {"url": "http://a", "gauges": ["a"], "quietTime": "35s"}},
            "schedule": {"startDelay": "60s", "period": "65s"},
        },
        "controller.stopGrace",
        "use 160s or more",
    ),
    "a status that is old before it is confirmed": (
        {
            "store": {"etcd": {"endpoints": ["http://etcd:2379"]}},
            "metrics": {"statusMaxAge": "20s"},
        },
        "metrics.statusMaxAge",
        "confirmed every 20s, so the exported replica count would have gaps; use a longer duration",
    ),
}


@pytest.mark.parametrize(("fields", "path", "remedy"), LINT_CASES.values(), ids=LINT_CASES)
def test_lint_warning_names_the_field_and_the_remedy(
    fields: dict[str, Any], path: str, remedy: str
) -> None:
    warnings = lint(read_document(document(**fields), origin=ORIGIN), origin=ORIGIN)

    assert [warning.field for warning in warnings] == [path]
    assert remedy in warnings[0].message


def test_quantile_of_aggregated_buckets_has_no_warnings() -> None:
    fields = custom(
        query='histogram_quantile(0.9, sum by (le) (rate(x_bucket{hpa_target_name="chat"}[1m])))',
        coverageQuery="count(y)",
        ageQuery="z",
    )

    assert lint(read_document(document(**fields), origin=ORIGIN), origin=ORIGIN) == ()


def test_shipped_configuration_has_safe_values_and_no_warnings() -> None:
    text = (ROOT / "deploy/replicas/configuration.yaml").read_text("utf-8")
    value = yaml.safe_load(text)

    settings = read_replicas(value, origin=ORIGIN)

    assert settings.is_enabled
    assert settings.limits.replicas_min == 2
    assert (settings.pull.interval_ms, settings.pull.retry_ms) == (20_000, 5_000)
    assert settings.pull.look_back_permille == 5000
    assert (settings.windows.up_ms, settings.windows.down_ms) == (60_000, 60_000)
    assert lint(read_document(value, origin=ORIGIN), origin=ORIGIN) == ()


def test_documented_example_is_valid_and_has_no_warnings() -> None:
    markdown = (ROOT / "docs/concepts/replicas.md").read_text("utf-8")
    _, _, rest = markdown.partition("```yaml\n")
    example = yaml.safe_load(rest.partition("```")[0])

    settings = read_replicas(example, origin=ORIGIN)

    assert settings.is_enabled
    assert lint(read_document(example, origin=ORIGIN), origin=ORIGIN) == ()


def test_sound_configurations_have_no_warnings() -> None:
    counter = custom(type="counter", functions=[{"name": "rate", "range": "1m"}])
    grace = {"controller": {"stopGrace": "120s"}, "schedule": {"startDelay": "1m", "period": "1m"}}

    warnings: tuple[ConfigLintWarning, ...] = ()
    for fields in (DEPLOYED, counter, grace):
        warnings += lint(read_document(document(**fields), origin=ORIGIN), origin=ORIGIN)

    assert warnings == ()


def test_engine_configs_are_derived_from_the_settings() -> None:
    settings = read(**DEPLOYED, schedule={"startDelay": "60s"}, profile="legacy")
    short_lease = read(controller={"leaseTtl": "3s"})

    assert round_config(settings).schedule == RoundSchedule(start_delay_ms=60_000)
    assert leadership_timing(settings).pull_interval_ms == 20_000
    assert (leadership_timing(settings).ttl_ms, leadership_timing(settings).safety_ms) == (
        15_000,
        5_000,
    )
    assert (
        leadership_timing(short_lease).ttl_ms,
        leadership_timing(short_lease).renew_deadline_ms,
    ) == (
        3_000,
        2_000,
    )
    assert label_rules(settings, has_ordinals=False).slack == 1
    assert label_rules(settings, has_ordinals=True).slack == 0


def test_labels_do_not_follow_the_desired_count_in_observe_mode() -> None:
    assert not label_rules(read(mode="observe"), has_ordinals=True).follows_desired_count


def test_policy_windows_survive_a_reload_unless_thresholds_change() -> None:
    before, same_thresholds = read(**DEPLOYED), read(**DEPLOYED, preemptUp=False)
    changed = read(**{**DEPLOYED, "policies": {"cpu": {"thresholds": {"up": 700}}}})
    windows = PolicyWindows(
        ups={
            "hpa_rule_cpu": StabilizationWindows(
                up_ms=60_000, recommendations=(Recommendation(0, 4),)
            )
        }
    )

    assert policy_windows_after_reload(windows, before, same_thresholds) == windows
    assert policy_windows_after_reload(windows, before, changed) == PolicyWindows()


def test_drain_all_mode_keeps_a_minimum_of_one_replica() -> None:
    settings = read(mode="drain_all", profile="legacy")

    rules = label_rules(settings, has_ordinals=True)

    assert rules.follows_desired_count
    assert rules.drains_all
    assert round_config(settings).limits.minimum == 1
    assert round_config(read(profile="legacy")).limits.minimum == 0


def test_index_allocation_is_sorted_by_default_and_configurable() -> None:
    assert read().knobs.allocation is IndexAllocation.SORTED
    assert read(indexAllocation="allocated").knobs.allocation is IndexAllocation.ALLOCATED


def test_allocated_indexes_are_rejected_with_the_kubernetes_store() -> None:
    store = {"kubernetes": {"selector": "app=chat"}}

    with pytest.raises(InvalidDocumentError, match=r"indexAllocation.*store\.etcd"):
        read(indexAllocation="allocated", store=store)
    etcd = {"etcd": {"endpoints": ["http://etcd:2379"]}}
    assert (
        read(indexAllocation="allocated", store=etcd).knobs.allocation is IndexAllocation.ALLOCATED
    )
    assert read(store=store).knobs.allocation is IndexAllocation.SORTED


def test_windows_are_kept_unless_thresholds_change() -> None:
    before, same_thresholds = read(**DEPLOYED), read(**DEPLOYED, preemptUp=False)
    changed = read(**{**DEPLOYED, "policies": {"cpu": {"thresholds": {"up": 700}}}})
    windows = initial_windows(before, now_ms=0, expect=10)

    preserved = windows_after_reload(windows, before, same_thresholds, now_ms=50, expect=12)
    reset = windows_after_reload(windows, before, changed, now_ms=50, expect=12)

    assert preserved.recommendations == (Recommendation(0, 10),)
    assert reset.recommendations == (Recommendation(50, 12),)


def test_default_retry_interval_is_capped_at_the_pull_interval() -> None:
    settings = read_replicas(document(metrics={"pullInterval": "20s"}), origin=ORIGIN)

    assert settings.pull.retry_ms == 20_000


@pytest.mark.parametrize(
    ("is_coordinated", "fields"), [(False, ["deployment.coordination"]), (True, [])]
)
def test_pods_of_a_deployment_without_coordination_get_a_warning(is_coordinated, fields):
    value = document(
        workload={"name": "chat", "kind": "Deployment"},
        store={"kubernetes": {"selector": "app=chat"}},
        deployment={"coordination": is_coordinated},
    )

    warnings = lint(read_document(value, origin=ORIGIN), origin=ORIGIN)

    assert [warning.field for warning in warnings] == fields
