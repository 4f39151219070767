"""What commands make of the stored data of 0.6.0, as cases for `harness/command_cases.py`."""

import json

from tests.compat.checks.reports import new_nodes
from tests.compat.freezing import writers_0_6_0 as writers
from tests.compat.freezing.builders import aged, api_object
from tests.compat.freezing.writers_0_6_0 import (
    ANCHOR,
    AVOIDED_CARDS,
    AVOIDED_TYPES,
    CHECKPOINT,
    DRAINED_AT,
    FILLER,
    FIXTURES,
    GANG_CACHE,
    INJECT,
    INJECT_FLAGS,
    MIG_STATE,
    NEVER_COUNTED,
    gang_pod,
)
from tests.compat.harness.autoscaler import COMPANION_STATUS
from tests.compat.harness.clock import timestamp
from tests.compat.harness.command_cases import JSON, report_of, with_and_without
from tests.compat.harness.files import read_json
from tests.compat.harness.objects import GPU, name_of, pending_pod, without
from tests.compat.harness.stored_clusters import stored_objects, without_fields

OBSERVING = "springtide.io/observing"
PROXY_CONFIGURATION = "springtide.io/proxy-configuration"
PROXY_PORTS = "springtide.io/proxy-ports"
MARKED_KINDS = (
    api_object("karpenter.sh/v1", "NodeClaim", "any"),
    api_object("cluster.x-k8s.io/v1beta2", "Machine", "any", "t"),
)
"""The fake has no discovery, so for `cleanup` it must serve every kind that may have a mark."""


def stored_items(name):
    return read_json(FIXTURES / f"stored/{name}.json.gz")["items"]


def of_kind(items, kind):
    (found,) = (item for item in items if item["kind"] == kind)
    return found


def template_of(items):
    return of_kind(items, "Deployment")["spec"]["template"]


def printed_template(done):
    return template_of(report_of(done)["items"])


def hook_path(template):
    """The path that the hook of the first container calls, by itself or from its script."""
    hook = template["spec"]["containers"][0]["lifecycle"]["preStop"]
    return hook["exec"]["command"][-1] if "exec" in hook else hook["httpGet"]["path"]


def hook_parameters(done):
    query = hook_path(printed_template(done)).partition("?")[2]
    return dict(pair.split("=") for pair in query.split("&"))


def objects_of(done):
    items = report_of(done)["items"]
    return {f"{item['kind']}/{name_of(item)}": item["apiVersion"] for item in items}


def ports_and_containers(done):
    items = report_of(done)["items"]
    template = template_of(items)
    pod, main = template["spec"], template["spec"]["containers"][0]
    return {
        "containers": [each["name"] for each in (*pod["initContainers"], *pod["containers"])],
        "declaredPort": main["ports"][0]["containerPort"],
        "serverPort": main["args"][main["args"].index("--port") + 1],
        "probedPort": main["readinessProbe"]["httpGet"]["port"],
        "hasDuplicates": len(objects_of(done)) < len(items),
    }


def injected_again(sources):
    def again(name, flags=""):
        return f"{INJECT} {INJECT_FLAGS[name]} {flags}"

    for name in ("proxy", "observing"):
        items = stored_items(f"injected-{name}")
        variants = with_and_without(again(name), sources.file, items, PROXY_PORTS)
        yield f"stored: proxy-ports in injected-{name}", variants, ports_and_containers

    items = stored_items("injected-self-draining")
    variants = {"with": [*again("self-draining").split(), *sources.file(items), *JSON]}
    check = "stored: inject keeps delay and until in its hook"
    yield check, variants, hook_waits
    covered = {"with": [*variants["with"], "--drain-timeout=2m"]}
    yield f"{check}, if the server covers the drain", covered, hook_waits

    # Only a hook that is known by its name gets the new timeout.
    items = stored_items("injected-signalling")
    foreign = json.loads(json.dumps(items).replace("springtide-prestop-v1", "theirs"))
    command = again("signalling", "--drain-timeout 30m").split()
    variants = {"with": items, "without": foreign}
    variants = {name: [*command, *sources.file(each), *JSON] for name, each in variants.items()}
    yield "stored: inject updates the hook springtide-prestop-v1", variants, hook_parameters


def hook_waits(done):
    return {name: value for name, value in hook_parameters(done).items() if name != "timeout"}


def observing(sources):
    """A changed annotation replaces every pod, which only a change of the mode may do."""
    items = stored_items("injected-observing")
    mark = template_of(items)["metadata"]["annotations"][OBSERVING]

    def is_kept(done):
        return printed_template(done)["metadata"]["annotations"].get(OBSERVING) == mark

    variants = {}
    for mode in ("observe", "active"):
        command = f"{INJECT} --proxy --config configs/{mode}.yaml"
        variants[mode] = [*command.split(), *sources.file(items), *JSON]
    yield "stored: only the mode observe keeps springtide.io/observing", variants, is_kept


def sidecar_marks(sources):
    """The marks are two hours old, and the deleted pods still have time."""
    items = aged(stored_objects(FIXTURES, "sidecar-marks"), 2 * writers.HOUR_S)
    for item in items:
        if "deletionTimestamp" in item["metadata"]:
            item["metadata"]["deletionTimestamp"] = timestamp(age_s=-writers.HOUR_S)

    def named_pods(done):
        objects = [finding["object"] for finding in report_of(done)["findings"]]
        names = ("probed", "unprobed", "drained")
        return {name: any(f"/{name}" in each for each in objects) for name in names}

    controls = {"with": items, "without": without_fields(items, NEVER_COUNTED, DRAINED_AT)}
    variants = {name: ["doctor", *sources.live(each), *JSON] for name, each in controls.items()}
    yield "stored: doctor names the pods with never-counted and drained-at", variants, named_pods


def eviction_count(done):
    return {"evictions": len(report_of(done)["evictions"])}


def gang_status(sources):
    """`small` has two pods, and `large` three. `next` fits only the node that `absent` holds."""
    stored = without(stored_objects(FIXTURES, "gangs"), GANG_CACHE)

    def is_placed(done):
        return {"isPlaced": any(each["ranks"] for each in report_of(done)["jobs"])}

    def names_preemptor(done):
        return {"namesPreemptor": "urgent" in json.dumps(report_of(done)["jobs"])}

    items = [*stored, gang_pod("next", "b")]
    variants = with_and_without("gang plan", sources.file, items, "evicted")
    yield "stored: evicted in the gang status holds a home", variants, is_placed

    items = [*stored, gang_pod("peak", "a", priority=1000)]
    variants = with_and_without("gang plan", sources.file, items, "streak")
    yield "stored: streak in the gang status", variants, eviction_count

    # The preemptor has another name by now, so only the status has that one.
    items = [
        item | {"metadata": item["metadata"] | {"name": "other"}}
        if name_of(item) == "urgent"
        else item
        for item in stored
    ]
    variants = with_and_without("why -n t job/absent", sources.file, items, "evicted")
    yield "stored: evicted in the gang status names a preemptor", variants, names_preemptor


def checkpoints(sources):
    anonymized = stored_objects(FIXTURES, "checkpoint.anonymised")
    for subject, items in (
        (CHECKPOINT, writers.checkpointed_jobs()),
        (f"{CHECKPOINT} in an anonymized snapshot", anonymized),
    ):
        variants = with_and_without("gang plan", sources.file, items, CHECKPOINT)
        yield f"stored: {subject}", variants, eviction_count


def stated_checkpoints(sources):
    """Hold `checkpoints` for jobs that all state one, so that no assumption decides."""
    anonymized = stored_objects(FIXTURES, "checkpoint.anonymised")
    for subject, items in (("a dump", writers.checkpointed_jobs()), ("a snapshot", anonymized)):
        for item in items:
            if item["kind"] == "Pod":
                annotations = item["metadata"].setdefault("annotations", {})
                annotations.setdefault(CHECKPOINT, "2000-01-01T00:00:00Z")
        variants = with_and_without("gang plan", sources.file, items, CHECKPOINT)
        yield f"stored: {CHECKPOINT} of every job in {subject}", variants, eviction_count


def failed_mig(sources):
    def is_named(done):
        return {"isNamed": MIG_STATE in json.dumps(report_of(done))}

    items = stored_items("failed-mig.anonymised")
    variants = with_and_without("why", sources.file, items, MIG_STATE)
    yield f"stored: {MIG_STATE} in an anonymized snapshot", variants, is_named


def avoided_cards(sources):
    def fitting(done):
        return {"fitting": len(report_of(done)["fitting"])}

    for subject, items in (
        (AVOIDED_CARDS, writers.steered_pod()),
        (f"{AVOIDED_CARDS} in an anonymized snapshot", stored_items("steered-pod.anonymised")),
    ):
        variants = with_and_without("plan", sources.file, items, AVOIDED_CARDS)
        yield f"stored: plan leaves out {subject}", variants, fitting


def cleanup(sources):
    """With a status or a Lease, it would first wait for the server to stop."""
    items = without(stored_objects(FIXTURES, "companion"), COMPANION_STATUS)
    cluster = sources.cluster([*items, *MARKED_KINDS, unmarked_copy(items)])

    def what_is_left(done):
        labels = [pod["metadata"]["labels"] for pod in cluster.all("Pod")]
        return {
            "exit": done.returncode,
            "pods": sorted(map(name_of, cluster.all("Pod"))),
            "hasAnchorOrFiller": any(ANCHOR in each or FILLER in each for each in labels),
            "annotations": avoided_types(cluster),
        }

    variants = {"with": ["cleanup", "--kubeconfig", cluster.kubeconfig]}
    yield "stored: cleanup removes a companion's pods and marks", variants, what_is_left


def unmarked_copy(items):
    """The pod `theirs`, whose owner has written all that `small` avoids."""
    (pod,) = (item for item in items if name_of(item) == "small")
    copy = without_fields(pod, AVOIDED_CARDS, "uid")
    copy["metadata"]["name"] = "theirs"
    return copy


def avoided_types(cluster):
    seen = {}
    for name in ("small", "theirs"):
        annotations = cluster.get("Pod", name)["metadata"]["annotations"]
        seen[name] = {"types": annotations[AVOIDED_TYPES], "isMarked": AVOIDED_CARDS in annotations}
    return seen


def plan_outcome(done):
    report = report_of(done)
    return {"exit": done.returncode, "newNodes": new_nodes(report)}


def node_pool(sources):
    stored = stored_objects(FIXTURES, "node-pool")

    def size_limits(done):
        return [group["health"]["sizeLimit"] for group in report_of(done)["nodeGroups"]]

    flags = ["--status-config-map-name", COMPANION_STATUS, *sources.live(stored), *JSON]
    yield "stored: health.sizeLimit", {"with": ["autoscaler", "status", *flags]}, size_limits

    # Karpenter refuses this affinity. A plan on GPUs whose division is unknown exits with 1.
    term = {"key": "kubernetes.io/hostname", "operator": "NotIn", "values": ["n"]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [term]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    pod = pending_pod("p", {GPU: "1"}, affinity=affinity)
    variants = with_and_without("plan", sources.live, [*stored, pod], "estimated")
    yield "stored: estimated in the published groups", variants, plan_outcome
    items = [read_json(FIXTURES / "stored/groups.json"), pod]
    for field in ("hasCompanion", "dividesGpus"):
        variants = with_and_without("plan", sources.file, items, field)
        yield f"stored: {field} in the output of groups", variants, plan_outcome


CASES = (
    injected_again,
    observing,
    sidecar_marks,
    gang_status,
    checkpoints,
    stated_checkpoints,
    failed_mig,
    avoided_cards,
    cleanup,
    node_pool,
)
