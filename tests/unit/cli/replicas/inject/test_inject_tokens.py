"""In no mode does the server's token gain a right."""

import pytest

from springtide.wire.k8s.controllers.fields import merge, nest
from tests.support.builders import charts
from tests.support.builders.charts import CONFIG, obj, server

AUTOMOUNT = "automountServiceAccountToken"
ACCOUNT = obj("ServiceAccount", "models")
PRIVATE = ACCOUNT | {AUTOMOUNT: False}
BINDING = obj("RoleBinding", "own", subjects=[{"kind": "ServiceAccount", "name": "models"}])
LIGHT = ("chat --server vllm", None)
NEEDING_A_ROLE = {
    "drain URL": ("chat --server vllm --drain-url http://127.0.0.1:8000/drain", None),
    "HPA": ("chat --server vllm", CONFIG),
    "etcd": ("chat --server vllm", CONFIG | {"store": {"etcd": {"endpoints": ["http://e:2379"]}}}),
    "leader": ("chat --server vllm --target-load 10 --max 6", None),
}
MODES = {"light": LIGHT, **NEEDING_A_ROLE}


def workload(*containers, **pod):
    return charts.workload(*containers, **{"serviceAccountName": "models"} | pod)


def with_token_volume(**token):
    volume = {"name": "api", "projected": {"sources": [{"serviceAccountToken": token}]}}
    return workload(server(volumeMounts=[{"name": "api", "mountPath": "/api"}]), volumes=[volume])


def pod_of(output):
    target = next(document for document in output.documents if document["kind"] == "Deployment")
    return target["spec"]["template"]["spec"]


VAULT = nest('spec.template.metadata.annotations["vault.hashicorp.com/agent-inject"]', "true")
SHARED = {
    "unseen account": ([workload()], "", "the application"),
    "bound account": ([ACCOUNT, BINDING, workload()], "", "the application"),
    "signs in": ([ACCOUNT, merge(workload(), VAULT)], "", "the application"),
    "asks for it": ([PRIVATE, workload(**{AUTOMOUNT: True})], "", "the application"),
    "projects it": ([PRIVATE, with_token_volume()], "", "the application"),
    "shares processes": ([PRIVATE, workload(shareProcessNamespace=True)], "", "the application"),
    "job": ([ACCOUNT, workload(), workload(name="backup", kind="Job")], "", "the Job backup"),
    "default": ([workload()], "--service-account default", "names no account"),
}


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize(
    ("documents", "automount"),
    [
        ([ACCOUNT, workload()], False),
        ([workload(serviceAccountName="")], None),
        ([workload(**{AUTOMOUNT: False})], False),
        ([PRIVATE, BINDING, workload(), workload(name="web")], None),
        ([PRIVATE, with_token_volume(audience="vault")], None),
    ],
)
def test_only_the_sidecar_gets_the_token(inject, mode, documents, automount):
    output = inject(documents, *MODES[mode])

    pod = pod_of(output)
    assert pod.get(AUTOMOUNT) is automount
    holders = [c["name"] for c in pod["containers"] if "springtide-token" in str(c)]
    assert (holders, "Role" in output.kinds) == (["springtide"], True)
    assert (f"Set {AUTOMOUNT}" in output.errors) == (ACCOUNT in documents)
    assert "(account)" not in output.warnings
    assert inject(output.text, *MODES[mode]).text == output.text


@pytest.mark.parametrize("case", SHARED)
@pytest.mark.parametrize("mode", NEEDING_A_ROLE)
def test_shared_token_is_refused_even_if_forced(inject, mode, case):
    documents, option, holder = SHARED[case]
    options, config = MODES[mode]

    output = inject(documents, f"{options} {option} --force", config)

    assert (output.code, output.text) == (2, "")
    assert f"{holder} gets the token" in output.errors
    assert "--force" not in output.errors


@pytest.mark.parametrize("case", SHARED)
def test_light_mode_grants_nothing_to_a_shared_token_and_leaves_it_on(inject, case):
    documents, option, holder = SHARED[case]
    options = f"chat --server vllm {option}"

    output = inject(documents, options)

    assert output.text == inject(documents, f"{options} --no-deletion-cost").text
    assert output.kinds == [document["kind"] for document in documents]
    assert "idle pods do not go first" in output.warnings
    assert f"{holder} gets the token" in output.warnings
    assert inject(output.text, options).text == output.text


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize(
    ("documents", "option", "patch"),
    [
        ([workload()], "", nest("spec.template.spec", {AUTOMOUNT: False})),
        ([workload()], "--service-account models", None),
        ([ACCOUNT, workload(), workload(name="web")], "--service-account chat-replicas", None),
    ],
)
def test_remedies_for_a_shared_token_give_the_sidecar_its_role(
    inject, *, mode, documents, option, patch
):
    options, config = MODES[mode]

    output = inject(documents, f"{options} {option}", config, patch)

    assert "RoleBinding" in output.kinds
    assert "(account)" not in output.warnings


def test_user_who_binds_the_role_decides_who_gets_the_token(inject):
    output = inject([ACCOUNT, BINDING, workload()], "--server vllm --without RoleBinding", CONFIG)

    assert output.only("RoleBinding") == BINDING
    assert AUTOMOUNT not in output.pod


def test_earlier_output_on_the_default_account_moves_only_in_the_light_mode(inject):
    def on_default(config):
        earlier = inject([workload(serviceAccountName=None)], config=config).only("Deployment")
        return [merge(earlier, nest("spec.template.spec.serviceAccountName", "default"))]

    assert inject(on_default(None)).pod["serviceAccountName"] == "chat-replicas"
    refused = inject(on_default(CONFIG), config=CONFIG)
    assert (refused.code, "--service-account chat-replicas" in refused.errors) == (2, True)


def test_credential_that_only_the_sidecar_mounts_gets_no_warning(inject):
    config = CONFIG | {"process": {"tokenFile": "/admin/token"}}
    sidecar = {"name": "springtide", "volumeMounts": [{"name": "admin", "mountPath": "/admin"}]}
    patch = nest("spec.template.spec.containers", [sidecar])

    assert (
        "in the sidecar with --patch-file" in inject([PRIVATE, workload()], config=config).warnings
    )
    assert not inject([PRIVATE, workload()], config=config, patch=patch).warnings
