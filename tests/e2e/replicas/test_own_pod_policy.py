"""The policy that `replicas inject` prints, on a real API server, with tokens that are bound to pods."""

import json

import pytest

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.replicas.apps.manifests.policy import OWN_ANNOTATIONS, OWN_LABELS
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.replicas.permissions import REFUSAL, await_policy, dry_run, pod_token
from tests.e2e.support.replicas.stack_base import StackBase, springtide
from tests.support.builders.charts import workload
from tests.support.harness.polling import consistently, eventually

COST = {"metadata": {"annotations": {COST_ANNOTATION: "5"}}}
IMAGE = {"spec": {"containers": [{"name": "server", "image": "other"}]}}
LABEL = {"metadata": {"labels": {"app": "other"}}}
FULL_MODE = ("--target-load=8", "--max=4")
ROOTS = {"configmaps": "/api/v1", "leases": "/apis/coordination.k8s.io/v1"}

pytestmark = pytest.mark.timeout(300)


class Namespace:
    """No controller runs here, so it creates the pods of its workloads itself."""

    def __init__(self, plane, name):
        self.plane, self.name = plane, name
        self.stack = StackBase(plane, plane.layout.folder)
        self.pods = f"/api/v1/namespaces/{name}/pods"
        plane.create("/api/v1/namespaces", {"metadata": {"name": name}})

    def kubectl(self, *arguments, text=""):
        return self.stack.kubectl(f"--namespace={self.name}", *arguments, text=text)

    def printed(self, name, *options):
        file = self.plane.layout.file("workload.json")
        file.write_text(json.dumps(workload(name=name, serviceAccountName=None)))
        return springtide("replicas", "inject", f"-f{file}", "--image=i", "--server=vllm", *options)

    def inject(self, name, *options, account=""):
        text = self.printed(name, *options, *([f"--service-account={account}"] if account else []))
        self.kubectl("apply", "-f-", text=text)
        self.add_pods(name, account or f"{name}-replicas")
        await_policy(self.plane, self.pod(f"{name}-0"))
        return text

    def add_pods(self, name, account):
        for index in range(2):
            self.add_pod(f"{name}-{index}", f"{name}-7c9b", account)

    def add_pod(self, name, replica_set, account):
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": replica_set, "uid": "1"}
        metadata = {"name": name, "labels": {"app": "chat"}, "ownerReferences": [owner]}
        spec = {"serviceAccountName": account, "containers": [{"name": "server", "image": "s"}]}
        self.plane.create(self.pods, {"metadata": metadata, "spec": spec})

    def grant(self, account, verbs):
        resources = "--resource=pods,configmaps,leases.coordination.k8s.io"
        self.kubectl("create", "role", f"{account}-own", f"--verb={verbs}", resources)
        subject = f"--serviceaccount={self.name}:{account}"
        self.kubectl("create", "rolebinding", f"{account}-own", f"--role={account}-own", subject)

    def pod(self, name):
        return self.plane.request("GET", f"{self.pods}/{name}")

    def may_patch(self, caller, target, patch, *, is_bound=True):
        token = pod_token(self.plane, self.pod(caller), is_bound=is_bound)
        return is_allowed(dry_run(self.plane, token, "PATCH", f"{self.pods}/{target}", patch))

    def may_create(self, caller, resource, **metadata):
        token = pod_token(self.plane, self.pod(caller))
        path = f"{ROOTS[resource]}/namespaces/{self.name}/{resource}"
        return is_allowed(dry_run(self.plane, token, "POST", path, {"metadata": metadata}))


def is_allowed(response):
    """A refusal must be one of the policy's own: not RBAC's, nor an error in an expression."""
    assert response.is_success or REFUSAL in response.text, response.text
    return response.is_success


@pytest.fixture(scope="module")
def plane(planes):
    return planes(PlaneOptions())


@pytest.fixture(scope="module")
def ml(plane):
    ml = Namespace(plane, "ml")
    for account, verbs in (("foo-replicas", "create,patch"), ("almighty", "*")):
        ml.kubectl("create", "serviceaccount", account)
        ml.grant(account, verbs)
        ml.add_pods(account, account)
    ml.inject("light")
    ml.inject("full", *FULL_MODE, "--namespace=ml")
    ml.inject("chart", *FULL_MODE, account="models")
    ml.inject("twin", *FULL_MODE, account="models")
    ml.add_pod("full-old", "full-6d4f", "foo-replicas")
    ml.add_pod("full-size-0", "full-size-6d4f", "foo-replicas")
    ml.add_pod("bare", "bare", "foo-replicas")
    return ml


@pytest.mark.parametrize("pod", ["light-0", "full-0", "chart-0"])
def test_sidecar_changes_only_its_own_keys_on_its_pod(ml, pod):
    own = {
        "labels": dict.fromkeys(OWN_LABELS, "1"),
        "annotations": dict.fromkeys(OWN_ANNOTATIONS, "1"),
    }
    assert ml.may_patch(pod, pod, {"metadata": own})
    assert not ml.may_patch(pod, pod, COST, is_bound=False)
    assert not ml.may_patch(pod, pod, IMAGE)
    for metadata in (
        {"labels": {"app": "other"}},
        {"labels": None},
        {"annotations": {"other": "1"}},
        {"finalizers": ["example.com/hold"]},
        {"ownerReferences": None},
    ):
        assert not ml.may_patch(pod, pod, {"metadata": metadata}), metadata


@pytest.mark.parametrize(
    ("caller", "target", "is_peer"),
    [
        ("full-0", "full-1", True),
        ("full-0", "full-old", True),
        ("chart-0", "chart-1", True),
        ("full-0", "full-size-0", False),
        ("full-0", "light-0", False),
        ("full-0", "bare", False),
        ("light-0", "light-1", False),
    ],
)
def test_only_the_full_mode_changes_a_peer_and_only_its_cost(ml, caller, target, is_peer):
    assert ml.may_patch(caller, target, COST) == is_peer
    for patch in (
        IMAGE,
        LABEL,
        {"metadata": {"labels": {"hpa_scaling_ready": "0"}}},
        {"metadata": {"annotations": {"springtide.io/replica": "0"}}},
    ):
        assert not ml.may_patch(caller, target, patch), patch


@pytest.mark.parametrize("name", ["full", "chart", "twin"])
def test_full_mode_creates_only_its_own_objects_also_on_a_shared_account(ml, name):
    pod = f"{name}-0"
    for suffix in ("status", "status-observe", "records", "values"):
        assert ml.may_create(pod, "configmaps", name=f"{name}-hpa-{suffix}")
    for suffix in ("leader", "leader-observe"):
        assert ml.may_create(pod, "leases", name=f"{name}-hpa-{suffix}")
    for resource in ROOTS:
        assert not ml.may_create(pod, resource, name="scripts")
        assert not ml.may_create(pod, resource, generateName=f"{name}-hpa-status")


@pytest.mark.parametrize("pod", ["foo-replicas-0", "almighty-0"])
def test_accounts_of_strangers_are_not_limited(ml, pod):
    assert ml.may_patch(pod, "full-0", IMAGE)
    assert ml.may_patch(pod, "full-0", LABEL, is_bound=False)
    assert all(ml.may_create(pod, resource, name="scripts") for resource in ROOTS)


def test_administrator_is_not_limited(ml):
    assert dry_run(ml.plane, "admin-token", "PATCH", f"{ml.pods}/full-0", IMAGE).is_success


def test_account_that_may_edit_the_namespace_keeps_that_right(ml):
    ml.inject("editor", *FULL_MODE, account="editor")

    ml.grant("editor", "create,update,patch")

    eventually(lambda: ml.may_patch("editor-0", "full-0", IMAGE), bool)
    assert ml.may_create("editor-0", "configmaps", name="scripts")


def test_removing_a_sidecar_leaves_its_namesake_in_another_namespace_limited(plane):
    staging, live = Namespace(plane, "staging"), Namespace(plane, "live")
    text = staging.inject("chat", "--namespace=staging")
    live.inject("chat", "--namespace=live")

    staging.kubectl("delete", "-f-", text=text)

    consistently(lambda: live.may_patch("chat-0", "chat-1", IMAGE), lambda may: not may, for_s=3)
    kinds = "validatingadmissionpolicies,validatingadmissionpolicybindings"
    assert "staging" not in staging.kubectl("get", kinds, "-oname")


def test_policy_follows_the_objects_that_kustomize_moves_and_renames(plane, tmp_path):
    moved = Namespace(plane, "moved")
    (tmp_path / "shop.yaml").write_text(moved.printed("shop"))
    overlay = {"resources": ["shop.yaml"], "namespace": "moved", "namePrefix": "eu-"}
    (tmp_path / "kustomization.yaml").write_text(json.dumps(overlay))

    moved.kubectl("apply", "-k", str(tmp_path))

    moved.add_pods("eu-shop", "eu-shop-replicas")
    await_policy(plane, moved.pod("eu-shop-0"))
    assert moved.may_patch("eu-shop-0", "eu-shop-0", COST)
    assert not moved.may_patch("eu-shop-0", "eu-shop-1", IMAGE)


def test_user_without_cluster_rights_applies_the_output_without_the_policy(plane):
    team = Namespace(plane, "team")
    resources = "--resource=pods,serviceaccounts,deployments,roles,rolebindings"
    team.kubectl("create", "role", "deployer", "--verb=get,create,patch", resources)
    team.kubectl("create", "rolebinding", "deployer", "--role=deployer", "--user=nobody")

    def apply(*options):
        text = team.printed("web", *options)
        return team.stack.try_kubectl("apply", "--namespace=team", "-f-", text=text, user="nobody")

    assert "validatingadmissionpolicies" in apply().stderr
    assert apply("--without=ValidatingAdmissionPolicy").returncode == 0
