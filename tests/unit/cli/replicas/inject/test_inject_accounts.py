"""Who gets the sidecar's permissions, and what the pods keep."""

import pytest

from springtide.wire.k8s.controllers.fields import merge, nest
from tests.support.builders.charts import CONFIG, obj, server, workload

AUTOMOUNT = "automountServiceAccountToken"
NAMELESS = workload(serviceAccountName=None)
DEFAULT = {"kind": "ServiceAccount", "name": "default"}
BINDING = obj("RoleBinding", "reader", subjects=[DEFAULT])


def annotated_default(key):
    return merge(obj("ServiceAccount", "default"), nest("metadata.annotations", {key: "a"}))


@pytest.mark.parametrize(
    ("pod", "option", "account", "is_printed", "warning"),
    [
        ({}, "", "chat-replicas", True, ""),
        ({}, "--service-account chat-replicas", "chat-replicas", True, ""),
        ({"serviceAccountName": "default"}, "", "chat-replicas", True, "--patch-file"),
        ({"serviceAccountName": "default"}, "--service-account chat-replicas", "chat-replicas", True, ""),
        ({"serviceAccountName": "chat", AUTOMOUNT: False}, "", "chat", False, ""),
        ({"serviceAccountName": "chat"}, "--service-account chat", "chat", False, ""),
        ({"serviceAccountName": "chat"}, "--service-account models", "models", True, "--without ServiceAccount"),
        ({"serviceAccountName": "chat-replicas", AUTOMOUNT: False}, "", "chat-replicas", False, ""),
        ({"serviceAccount": "old", AUTOMOUNT: False}, "", "old", False, ""),
        ({}, "--service-account models", "models", True, "--without ServiceAccount"),
        ({}, "--service-account models --without ServiceAccount", "models", False, ""),
    ],
)  # fmt: skip
def test_account_is_printed_unless_it_must_exist(
    inject, *, pod, option, account, is_printed, warning
):
    output = inject([workload(**{"serviceAccountName": None} | pod)], f"--server vllm {option}")

    assert output.pod["serviceAccountName"] == account
    assert output.only("RoleBinding")["subjects"] == [DEFAULT | {"name": account}]
    assert ("ServiceAccount" in output.kinds) is is_printed
    assert (warning in output.warnings, bool(output.warnings)) == (True, bool(warning))


def test_named_account_leaves_other_pods_their_token(inject):
    output = inject([NAMELESS], "--server vllm --service-account models")

    assert (output.pod[AUTOMOUNT], output.only("ServiceAccount").get(AUTOMOUNT)) == (False, None)


def test_named_account_of_the_input_is_kept_as_it_is(inject):
    account = obj("ServiceAccount", "models", imagePullSecrets=[{"name": "registry"}])

    output = inject([account, NAMELESS], "--server vllm --service-account models")

    assert (output.only("ServiceAccount"), output.warnings) == (account, "")


@pytest.mark.parametrize("config", [None, CONFIG], ids=["light", "full"])
def test_earlier_output_keeps_its_account_and_objects(inject, config):
    earlier = inject([NAMELESS], "--server vllm --service-account models", config)

    output = inject(earlier.text, config=config)

    assert (output.text, "(account)" in output.warnings) == (earlier.text, False)
    assert inject([earlier.only("Deployment")], config=config).pod == earlier.pod


def test_default_account_of_an_earlier_output_without_a_role_gets_none(inject):
    earlier = inject([workload(serviceAccountName="default")], "--server vllm --no-deletion-cost")

    output = inject(earlier.text)

    assert output.only("RoleBinding")["subjects"] == [DEFAULT | {"name": "chat-replicas"}]
    assert "move from the account default" in output.warnings


def test_our_account_gives_its_token_to_the_sidecar_alone_also_after_an_upgrade(inject):
    output = inject([NAMELESS])
    earlier = output.documents

    assert earlier[0].pop("automountServiceAccountToken") is False
    assert inject(earlier).text == output.text


def test_pull_secrets_of_the_default_account_are_copied(inject):
    default = obj("ServiceAccount", "default", imagePullSecrets=[{"name": "registry"}])

    kept, ours, *_ = inject([default, NAMELESS]).documents

    assert (kept, ours["imagePullSecrets"]) == (default, [{"name": "registry"}])


def test_pods_that_need_the_default_account_keep_it_without_a_role(inject):
    output = inject([BINDING, NAMELESS])

    assert (output.documents[:-1], output.pod["serviceAccountName"]) == ([BINDING], None)
    assert "idle pods do not go first" in output.warnings


@pytest.mark.parametrize(
    ("objects", "is_kept"),
    [
        ([NAMELESS, annotated_default("eks.amazonaws.com/role-arn")], True),
        ([NAMELESS, annotated_default("meta.helm.sh/release-name")], False),
        (
            [NAMELESS, obj("RoleBinding", subjects=[{"name": "system:serviceaccount:a:default"}])],
            True,
        ),
        (
            [
                merge(
                    NAMELESS,
                    nest('spec.template.metadata.annotations["gke-gcsfuse/volumes"]', "true"),
                )
            ],
            True,
        ),
    ],
)
def test_default_account_is_kept_only_on_a_sign_that_it_is_needed(inject, objects, is_kept):
    output = inject(objects, "--metrics-url http://[::1]/m --gauge a")

    assert (output.pod["serviceAccountName"] is None) is is_kept


def test_full_mode_carries_the_bindings_of_the_default_account_over(inject):
    output = inject(
        [BINDING, workload(serviceAccountName=None, **{AUTOMOUNT: False})], config=CONFIG
    )

    assert output.documents[0]["subjects"] == [DEFAULT, DEFAULT | {"name": "chat-replicas"}]
    assert "automountServiceAccountToken" not in output.only("ServiceAccount")
    assert inject(output.text, config=CONFIG).text == output.text


def test_binding_of_another_namespaces_default_account_is_left_alone(inject):
    binding = obj("RoleBinding", "reader", subjects=[DEFAULT | {"namespace": "other"}])

    assert inject([binding, NAMELESS], config=CONFIG).documents[0] == binding


def test_without_deletion_cost_there_is_no_role_account_or_token(inject):
    output = inject([NAMELESS], "--server vllm --no-deletion-cost")

    assert (output.kinds, output.warnings) == (["Deployment"], "")
    assert not any(map(output.pod.get, ("serviceAccountName", "serviceAccount", "volumes")))
    assert output.sidecar["args"][-1] == "--no-deletion-cost"


@pytest.mark.parametrize(("account", "verbs"), [(None, ["get", "patch"]), ("chat", ["get"])])
def test_stateful_set_may_write_only_with_our_account(inject, account, verbs):
    stateful_set = workload(kind="StatefulSet", serviceAccountName=account)
    own = obj("ServiceAccount", "chat")

    output = inject([own, merge(stateful_set, nest("spec.replicas", 2))])

    assert (output.only("Role")["rules"][0]["verbs"], output.warnings) == (verbs, "")
    assert "progressDeadlineSeconds" not in output.text


@pytest.mark.parametrize("namespace", [None, "ml"])
def test_added_objects_have_a_namespace_only_if_the_workload_has_one(inject, namespace):
    output = inject([merge(NAMELESS, nest("metadata.namespace", namespace))], config=CONFIG)

    namespaced = [entry for entry in output.documents if "AdmissionPolicy" not in entry["kind"]]
    assert {entry["metadata"].get("namespace") for entry in namespaced} == {namespace}
    assert output.only("RoleBinding")["subjects"][0].get("namespace") == namespace


@pytest.mark.parametrize("secrets", [None, [{"name": "registry"}]])
def test_nim_that_may_lose_its_pull_secret_is_named(inject, secrets):
    nim = workload(
        server(image="nim/meta/llama"), serviceAccountName=None, imagePullSecrets=secrets
    )

    assert ("pull secret" in inject([nim], "--server nim").warnings) is (secrets is None)
