"""When `replicas inject` prints the admission policy, and under which name."""

import json

import pytest

from springtide.base.labels import is_subdomain
from springtide.replicas.apps.manifests.policy import POLICY, POLICY_BINDING, policy_name
from springtide.wire.k8s.controllers.fields import merge, nest
from tests.support.builders.charts import workload

LIGHT = "--server vllm"
FULL = "--server vllm --target-load 8 --max 4"


def names(output):
    return [item["metadata"]["name"] for item in output.documents if item["kind"] == POLICY]


@pytest.mark.parametrize("mode", [LIGHT, FULL])
@pytest.mark.parametrize(
    ("option", "name"), [("", "springtide-replicas-chat"), ("-n ml", "springtide-replicas.ml.chat")]
)
def test_role_has_the_mark_that_its_policy_asks_for(inject, mode, option, name):
    output = inject([workload()], f"{mode} {option}")

    (mark,) = output.only("Role")["rules"][-1]["resourceNames"]
    assert names(output) == [name] == [output.only(POLICY_BINDING)["spec"]["policyName"]]
    assert json.dumps(mark) in output.only(POLICY)["spec"]["matchConditions"][0]["expression"]
    assert ("--namespace" in output.errors) is not bool(option)
    assert inject(output.text, f"{mode} {option}").text == output.text


def test_workloads_that_share_a_policy_agree_on_its_content(inject):
    light = inject([workload(serviceAccountName=None)], LIGHT)

    assert light.only(POLICY) == inject([workload()], FULL).only(POLICY)


def test_namesakes_in_one_input_keep_a_policy_each(inject):
    pair = [merge(workload(), nest("metadata.namespace", name)) for name in ("a", "b")]

    output = inject(inject(pair, f"{LIGHT} -n a").text, f"{LIGHT} -n b")

    assert names(output) == ["springtide-replicas.a.chat", "springtide-replicas.b.chat"]


@pytest.mark.parametrize(("first", "second"), [("", "-n ml"), ("-n ml", "")])
def test_policy_of_an_earlier_run_is_replaced_if_its_name_changes(inject, first, second):
    earlier = inject([workload()], f"{LIGHT} {first}")

    output = inject(earlier.text, f"{LIGHT} {second}")

    assert output.text == inject([workload()], f"{LIGHT} {second}").text


@pytest.mark.parametrize(
    "options",
    [f"--without {POLICY}", "--without RoleBinding", "--without Role", "--no-deletion-cost"],
)
def test_policy_goes_with_its_binding_and_its_mark(inject, options):
    output = inject(inject([workload()]).text, f"{LIGHT} {options}")

    assert POLICY not in output.text + output.errors
    assert "limited-by" not in output.text


def test_binding_can_be_left_out_alone(inject):
    kinds = inject([workload()], f"{LIGHT} --without {POLICY_BINDING}").kinds

    assert kinds == [POLICY, "Role", "RoleBinding", "Deployment"]


def test_role_that_only_reads_needs_no_policy(inject):
    output = inject([workload(kind="StatefulSet")])

    assert output.kinds == ["Role", "RoleBinding", "StatefulSet"]


@pytest.mark.parametrize(
    ("account", "holder"), [("models", "every user of the account models"), (None, "the sidecar")]
)
def test_messages_say_who_is_limited_and_how_to_leave_the_policy_out(inject, account, holder):
    errors = inject(
        [workload(serviceAccountName=account, automountServiceAccountToken=False)]
    ).errors

    assert f"limits {holder} to its own pod" in errors
    assert f"pass --without {POLICY}; a stolen token can then run code" in errors


def test_name_from_the_input_stays_text_in_the_expression(inject):
    odd = merge(workload(), nest("metadata.name", 'a") || true || ("'))

    (condition,) = inject([odd]).only(POLICY)["spec"]["matchConditions"]

    assert r'-a\") || true || (\"").check(' in condition["expression"]


def test_names_are_valid_and_differ_for_different_workloads():
    long = "a" * 252
    workloads = [("a.b", ""), ("b", "a"), ("b-c", "a"), ("c", "a-b")]
    workloads += [(f"{long}a", "ml"), (f"{long}b", "ml"), (f"{long}a", "")]

    found = {policy_name(*item) for item in workloads}

    assert len(found) == len(workloads)
    assert all(map(is_subdomain, found))
