"""Our NodeClaims agree with those of the real Karpenter, for generated NodePools."""

import operator
import random

import pytest

from springtide.model import node_labels
from springtide.model.node_labels import KARPENTER_CAPACITY_TYPE, KARPENTER_POOL, ZONE
from springtide.wire.providers.karpenter import claim_object
from tests.e2e.support.autoscaler.karpenter import CLAIMS, INSTANCE_TYPE, POOLS, start_karpenter
from tests.e2e.support.autoscaler.sandbox import WAIT_S
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.linux]

SEEDS = range(24)
CUSTOM_KEYS = ("tier", "example.com/team", "node.kubernetes.io/role", "topology.kubernetes.io/rack")
CUSTOM_TERMS = (
    [("In", "a")],
    [("In", "a", "b")],
    [("In", "a", "b"), ("NotIn", "a")],
    [("In", "1", "7"), ("Gt", "3")],
    [("NotIn", "any", "0")],
    [("Exists",)],
    [("DoesNotExist",)],
    [("Gt", "3")],
    [("Lt", "3")],
    [("Gte", "2"), ("Lte", "5")],
)
KNOWN_TERMS = (
    (ZONE, "In", "b", "a"),
    (ZONE, "NotIn", "b"),
    ("kubernetes.io/os", "Exists"),
    ("beta.kubernetes.io/arch", "In", "arm64", "amd64"),
    (node_labels.INSTANCE_TYPE, "In", "other", INSTANCE_TYPE),
)
LABELS = ((ZONE, "a"), ("gpu", "on"), ("node.kubernetes.io/owner", "ml"), ("empty", ""))
COMPARISONS = {"Gt": operator.gt, "Gte": operator.ge, "Lt": operator.lt, "Lte": operator.le}


def generated_pool(seed):
    rng = random.Random(seed)
    labels, terms = dict(rng.sample(LABELS, rng.randrange(4))), rng.sample(KNOWN_TERMS, 2)
    # Without either, Karpenter narrows its claim to the capacity types that are in stock.
    if seed % 2:
        labels[KARPENTER_CAPACITY_TYPE] = "on-demand"
    else:
        terms.append((KARPENTER_CAPACITY_TYPE, "In", "on-demand"))
    shapes = [CUSTOM_TERMS[seed % len(CUSTOM_TERMS)], *rng.sample(CUSTOM_TERMS, 2)]
    for key, shape in zip(rng.sample(CUSTOM_KEYS, 3), shapes, strict=True):
        terms += [(key, *term) for term in shape]
    optional = {
        "taints": [{"key": "gpu", "value": "yes", "effect": "NoSchedule"}],
        "startupTaints": [{"key": "driver", "effect": "NoSchedule"}],
        "expireAfter": "48h",
        "terminationGracePeriod": "1h0m0s",
    }
    spec = dict(rng.sample(sorted(optional.items()), rng.randrange(4))) | {
        "nodeClassRef": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"},
        "requirements": [{"key": k, "operator": op, "values": values} for k, op, *values in terms],
    }
    metadata = {"labels": labels, "annotations": {"example.com/seed": str(seed)}}
    return {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodePool",
        "metadata": {"name": f"seed-{seed}"},
        "spec": {
            "template": {"metadata": metadata, "spec": spec},
            "disruption": {"consolidateAfter": "0s", "budgets": [{"nodes": "0"}]},
        },
    }


def holds(term, value):
    name, values = term["operator"], term.get("values", ())
    if name in COMPARISONS:
        return value.isdecimal() and COMPARISONS[name](int(value), int(values[0]))
    is_listed = value in values
    return {"In": is_listed, "NotIn": not is_listed, "Exists": True, "DoesNotExist": False}[name]


def allowed(claim, values):
    """Return, by key, which of these values a claim's requirements leave."""
    left = {}
    for term in claim["spec"]["requirements"]:
        key = term["key"].removeprefix("beta.")
        left[key] = {value for value in left.get(key, values) if holds(term, value)}
    return left


def has(obj, condition):
    conditions = obj.get("status", {}).get("conditions", ())
    return any(item["type"] == condition and item["status"] == "True" for item in conditions)


def wait_for(plane, path, condition, count):
    def read():
        return [obj for obj in plane.request("GET", path)["items"] if has(obj, condition)]

    eventually(lambda: len(read()), lambda found: found >= count, timeout_s=WAIT_S)
    return read()


def our_claim(pool):
    pinned = {KARPENTER_POOL: pool["metadata"]["name"], node_labels.INSTANCE_TYPE: INSTANCE_TYPE}
    return claim_object(pool, pinned)


def assert_agree(ours, theirs):
    labels, expected = ours["metadata"]["labels"], theirs["metadata"]["labels"]
    values = {*map(str, range(10)), "b", "spot", "arm64", *labels.values(), *expected.values()}
    choices = allowed(theirs, values)
    assert allowed(ours, values) == choices
    assert labels.keys() == expected.keys()
    for key in labels.keys() & choices.keys():
        assert labels[key] in choices[key], key
    for field in {*ours["spec"], *theirs["spec"]} - {"requirements", "resources"}:
        assert ours["spec"].get(field) == theirs["spec"].get(field), field
    for key in ("example.com/seed", "karpenter.sh/nodepool-hash"):
        assert ours["metadata"]["annotations"][key] == theirs["metadata"]["annotations"][key]


def test_claims_have_karpenters_labels_and_requirements_and_do_not_drift(shared_sandbox):
    plane = shared_sandbox.plane
    start_karpenter(plane)
    for seed in SEEDS:
        plane.create(POOLS, generated_pool(seed))
    for pool in wait_for(plane, POOLS, "Ready", len(SEEDS)):
        name = pool["metadata"]["name"]
        spec = {
            "containers": [{"name": "app", "image": "app"}],
            "nodeSelector": {KARPENTER_POOL: name},
            "tolerations": [{"operator": "Exists"}],
        }
        plane.create("/api/v1/namespaces/default/pods", {"metadata": {"name": name}, "spec": spec})
    pairs = {}
    for theirs in wait_for(plane, CLAIMS, "Registered", len(SEEDS)):
        pool = plane.request("GET", f"{POOLS}/{theirs['metadata']['labels'][KARPENTER_POOL]}")
        pairs[plane.create(CLAIMS, our_claim(pool))["metadata"]["name"]] = theirs
    wait_for(plane, CLAIMS, "Registered", 2 * len(pairs))

    # A later claim that is wrong shows that Karpenter has looked for drift.
    wrong = our_claim(plane.request("GET", f"{POOLS}/seed-0"))
    wrong["metadata"]["labels"] |= dict.fromkeys(CUSTOM_KEYS, "wrong")
    control = plane.create(CLAIMS, wrong)["metadata"]["name"]
    drifted = wait_for(plane, CLAIMS, "Drifted", 1)

    assert [claim["metadata"]["name"] for claim in drifted] == [control]
    for name, theirs in pairs.items():
        assert_agree(plane.request("GET", f"{CLAIMS}/{name}"), theirs)
