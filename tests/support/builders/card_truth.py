"""A random truth of which cards work, when and for whom, and the cluster and samples that follow.

Times are minutes from now. Each node is a pool of its own, and each pod a workload.
"""

import random
from dataclasses import dataclass, field

import numpy as np

from springtide.apps.usage.samples.exporters import EXPORTERS
from springtide.base.timestamps import format_timestamp
from tests.support.builders import exporters
from tests.support.builders.dcgm import ENGINE_ACTIVE, GPU_UTIL, dcgm_labels
from tests.support.builders.device_holders import (
    NO_PODS,
    cloud_node,
    holder,
    waiting,
    with_containers,
)
from tests.support.builders.gpu_clusters import GPU, MIG, hami_node, node_groups, plain_node, stored
from tests.support.builders.scale_down import pod_on_card

HOUR, DAY = 60, 24 * 60
WINDOW = 4 * DAY
MINUTES = np.arange(-WINDOW - HOUR, 1)
CARDS, SLICES = 4, 4
ENCODER, DECODER = "DCGM_FI_DEV_ENC_UTIL", "DCGM_FI_DEV_DEC_UTIL"
QUIET = 3 * DAY
RESOURCES = {"AMD": "amd.com/gpu", "Ascend": "huawei.com/Ascend910"}

MIGS = ("mig", "mig without profiling")
EXCLUSIVE = ("whole", "plugin down", "unnamed", *MIGS)
SLICED = ("one named", "per process", "blind", "mps", "unlabelled")
HAMI = ("hami", "hami monitor")
NAMING_ALL = ("whole", "plugin down", "mig", "per process", "blind", "hami monitor")
"""The set-ups in which the series name every pod on its true card."""
_SETUPS = {"HAMi": "hami monitor", "AMD": "whole", "Ascend": "whole"}


@dataclass
class Tenancy:
    """A pod, or without a name a process that requested nothing, on one card."""

    pod: str
    start: int
    work: np.ndarray
    end: int = 1
    engine: str = GPU_UTIL
    is_crashing: bool = False

    @property
    def holds(self):
        return (self.start <= MINUTES) & (self.end > MINUTES)


@dataclass
class Card:
    tenancies: list[Tenancy] = field(default_factory=list)

    @property
    def present(self):
        return [each for each in self.tenancies if each.end > 0]

    @property
    def has_worked(self):
        """Return whether it has worked in the last three days for those that are on it now."""
        return any(each.work[MINUTES > -QUIET].any() for each in self.present)

    def work(self, *engines):
        return sum((each.work for each in self.tenancies if each.engine in engines), MINUTES * 0.0)

    def is_surely_wasted(self, observed):
        """Return whether it is free, is held by a crashing pod, or was observed to be idle."""
        if all(each.is_crashing for each in self.present):
            return True
        if not all(each.pod and each.start < -DAY - HOUR for each in self.present):
            return False
        since = observed & (max(each.start for each in self.present) < MINUTES)
        worked = MINUTES[np.any([each.work for each in self.tenancies], axis=0)]
        # Each start and end is known to one step.
        if len(worked) and (
            worked[-1] > -QUIET - 15 or observed[MINUTES > -QUIET].sum() < 66 * HOUR
        ):
            return False
        return since[MINUTES > -QUIET].sum() > DAY + HOUR


@dataclass
class Node:
    name: str
    setup: str
    cards: list[Card]
    host_label: str
    honor_labels: bool
    has_twin: bool
    """Another cluster in the store has pods of the same names, which do nothing."""
    exporter: str = "DCGM"
    upgraded: int = -9 * DAY
    """Since when DCGM 4.9 has replaced the earlier one, or AMD's names have had their prefix."""


@dataclass
class Truth:
    seed: int
    nodes: list[Node]
    scraped: np.ndarray

    def observed(self, node):
        """Return the minutes in which a node's zeros show that its cards do nothing."""
        amd = [t for n in self.nodes if n.exporter == "AMD" for c in n.cards for t in c.tenancies]
        is_proven = any(t.engine == GPU_UTIL and t.work[MINUTES > -WINDOW].any() for t in amd)
        is_blind = node.setup == MIGS[1] or (node.exporter == "AMD" and not is_proven)
        return self.scraped & (not is_blind)


def random_truth(seed):
    rng = random.Random(seed)
    scraped = np.ones(len(MINUTES), np.bool_)
    if rng.random() < 0.3:
        start = rng.randrange(-WINDOW, -DAY)
        scraped[(start < MINUTES) & (start + rng.randrange(12 * HOUR) > MINUTES)] = False
    if rng.random() < 0.15:
        scraped[rng.choice((-150, -2 * DAY)) > MINUTES] = False
    nodes = []
    setups = ["whole", *EXCLUSIVE, *SLICED, *HAMI]
    setups.remove("unnamed")
    if rng.random() < 0.15:
        # The exporter has the same settings on all nodes.
        setups = ["unnamed", "unnamed", "hami"]
    for number in range(rng.randint(1, 4)):
        # DCGM's rows have the most set-ups.
        rows = [row.name for row in EXPORTERS if row.name != "HAMi" or "unnamed" not in setups]
        (exporter,) = rng.choices(rows, [1 + 2 * row.startswith("DCGM") for row in rows])
        name, setup = f"n{number}-0", _SETUPS.get(exporter) or rng.choice(setups)
        host_label = rng.choice(("Hostname", "hostname"))
        has_video = setup not in MIGS and exporter != "HAMi"
        cards = _cards(rng, name, setup, scraped, [GPU_UTIL] * 4 + [ENCODER, DECODER] * has_video)
        honor_labels, has_twin = rng.random() < 0.3, rng.random() < 0.2
        upgraded = rng.choice((-9 * DAY, -rng.randrange(WINDOW)))
        nodes.append(
            Node(name, setup, cards, host_label, honor_labels, has_twin, exporter, upgraded)
        )
    return Truth(seed, nodes, scraped)


def _cards(rng, node, setup, scraped, engines):
    cards = [Card() for _ in range(CARDS)]
    for index, card in enumerate(cards):
        count = rng.choice((0, 1, 1, 1) if setup in EXCLUSIVE else (0, 1, 1, 2, 3))
        for number in range(count):
            pod, start = f"{node}-{index}-{number}", _start(rng)
            earlier = cards[index - 1].present
            if setup in EXCLUSIVE and earlier and earlier[0].pod and rng.random() < 0.4:
                # One pod holds several cards, and may use only some.
                pod, start = earlier[0].pod, earlier[0].start
                is_crashing = earlier[0].is_crashing
            else:
                is_crashing = setup in EXCLUSIVE and rng.random() < 0.15
            work = _work(rng, start) * scraped * (not is_crashing) // count
            engine = rng.choice(engines)
            card.tenancies.append(Tenancy(pod, start, work, engine=engine, is_crashing=is_crashing))
        end = min((each.start for each in card.tenancies), default=-rng.randrange(75, DAY))
        if setup in {*NAMING_ALL, "hami"} and end > MINUTES[0] and rng.random() < 0.6:
            # A restarted notebook has the name of the pod before it.
            names = [f"ended-{node}-{index}", *(each.pod for each in card.tenancies[:1])]
            work = rng.choice((0, 80)) * (end > MINUTES) * scraped
            card.tenancies.append(Tenancy(rng.choice(names), MINUTES[0] - 1, work, end))
        if not count and setup in {"whole", "unnamed", *HAMI} and rng.random() < 0.3:
            card.tenancies.append(Tenancy("", end, 92 * (end <= MINUTES) * scraped))
    return cards


def _start(rng):
    return rng.choice((-9 * DAY, -9 * DAY, -9 * DAY, -3, -5 * HOUR, -rng.randrange(WINDOW)))


def _work(rng, start):
    stop = -QUIET + rng.randrange(-20 * HOUR, 10 * HOUR)
    patterns = (
        90 * (stop > MINUTES),
        60 * (stop > MINUTES) * (MINUTES % (4 * HOUR) < 3),
        MINUTES * 0,
        MINUTES * 0,
        MINUTES * 0,
        MINUTES * 0 + rng.choice((3, 45, 97)),
        100 * (MINUTES % DAY < HOUR),
        100 * (-rng.choice((2, 12)) < MINUTES),
        30 * (rng.randint(min(max(start + 10, 30 - WINDOW), 0), 0) == MINUTES),
    )
    return rng.choice(patterns) * (start <= MINUTES)


def cluster_of(truth, now_s):
    """Return the API objects. Each card costs 1 per hour."""
    objects = [
        NO_PODS,
        node_groups(**{n.name.split("-")[0]: {"price": CARDS} for n in truth.nodes}),
    ]
    for node in truth.nodes:
        objects.append(_node_object(node, now_s))
        if node.exporter == "Ascend":
            objects.append(stored(f"npu-exporter-{node.name}", {}, nodeName=node.name))
        pods = {}
        for index, card in enumerate(node.cards):
            for each in filter(lambda each: each.pod, card.present):
                pods.setdefault(each.pod, (each, []))[1].append(index)
        objects += (_pod_object(node, each, indexes, now_s) for each, indexes in pods.values())
        # Unless the series name the pods, only its spec tells such a process from one that has ended.
        if node.setup == "unnamed" and any(not t.pod for c in node.cards for t in c.present):
            objects.append(_pod_without_request(node))
    return {"apiVersion": "v1", "kind": "List", "items": objects}


def _node_object(node, now_s):
    if node.setup in HAMI:
        result = hami_node(node.name, CARDS)
    elif node.setup in MIGS:
        result = plain_node(node.name, {MIG: CARDS})
    elif node.setup == "unlabelled":
        result = cloud_node(node.name, "g5.12xlarge", CARDS * SLICES)
    elif node.setup in SLICED:
        strategy = "mps" if node.setup == "mps" else "time-slicing"
        labels = {f"{GPU}.replicas": str(SLICES), f"{GPU}.sharing-strategy": strategy}
        result = plain_node(node.name, {GPU: CARDS * SLICES}, labels)
    else:
        result = plain_node(node.name, {RESOURCES.get(node.exporter, GPU): CARDS})
    status = result["status"]
    if node.setup == "plugin down":
        status["allocatable"] = status["allocatable"] | {GPU: "0"}
    status["conditions"][0]["lastHeartbeatTime"] = format_timestamp(now_s)
    return result


def _pod_object(node, tenancy, indexes, now_s):
    if node.setup in HAMI:
        pod = pod_on_card(tenancy.pod, node.name, 4096, card=indexes[0])
    else:
        pod = holder(tenancy.pod, node.name, len(indexes))
    if resource := MIG if node.setup in MIGS else RESOURCES.get(node.exporter):
        pod["spec"]["containers"][0]["resources"] = {"limits": {resource: str(len(indexes))}}
    pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    if tenancy.is_crashing:
        pod = with_containers(pod, main=waiting("CrashLoopBackOff"))
    pod["metadata"].pop("ownerReferences", None)
    pod["status"]["startTime"] = format_timestamp(now_s + 60 * tenancy.start - 1)
    return pod


def _pod_without_request(node):
    pod = stored(f"{node.name}-stray", {}, nodeName=node.name)
    pod["spec"]["containers"][0]["env"] = [{"name": "NVIDIA_VISIBLE_DEVICES", "value": "all"}]
    return pod


def samples_of(truth):
    """Return the labels of each series, with its value in each minute; NaN where it has none."""
    merged = {}
    for node in truth.nodes:
        for labels, values in _node_samples(node, truth.seed):
            key = frozenset((labels | {"seed": str(truth.seed)}).items())
            scraped = np.where(truth.scraped, values, np.nan)
            merged[key] = np.fmax(merged.get(key, scraped), scraped)
    return [(dict(key), values) for key, values in merged.items() if not np.isnan(values).all()]


def _node_samples(node, seed):
    for index in range(CARDS):
        for labels, values in _SAMPLES[node.exporter](node, index):
            yield labels | {"cluster": "ours"}, values
            if node.has_twin and "UUID" in labels:
                twin = {
                    "UUID": f"{labels['UUID']}-twin",
                }
                twin |= {key: f"twin-{seed}" for key in labels if key.lower() == "hostname"}
                yield labels | twin | {"cluster": "twin"}, values * 0


def _dcgm_samples(node, index):
    card, setup = node.cards[index], node.setup
    uuid = f"{node.name}-{0 if setup in MIGS else index}"

    def series(metric, pod="", **extra):
        if setup in MIGS:
            extra |= {"GPU_I_ID": str(index), "GPU_I_PROFILE": "1g.10gb"}
        pod, extra[node.host_label] = pod and f"default/{pod}", node.name
        return dcgm_labels(metric, uuid, pod, honor_labels=node.honor_labels, **extra)

    named = _named_tenancies(node, index)
    is_free = ~np.any([MINUTES[0] > MINUTES, *(holds for _, holds in named)], axis=0)
    for engine in (GPU_UTIL,) if setup in MIGS else (GPU_UTIL, ENCODER, DECODER):
        work = card.work(engine) * (setup != MIGS[1])
        metric, work = (ENGINE_ACTIVE, work / 100) if setup == "mig" else (engine, work)
        has_own = setup in {"per process", "blind"} and engine == GPU_UTIL
        yield series(metric), np.where(is_free | has_own, work, np.nan)
        for each, holds in named:
            if has_own:
                own = each.work * (setup == "per process" and each.engine == engine)
                yield series(metric, each.pod, pod_uid=each.pod), np.where(holds, own, np.nan)
            else:
                yield series(metric, each.pod), np.where(holds, work, np.nan)
    if setup == "hami monitor":
        yield from _hami_pod_samples(node, index)


def _dcgm_4_9_samples(node, index):
    for labels, values in _dcgm_samples(node, index):
        is_new = (node.upgraded <= MINUTES) & labels["__name__"].startswith("DCGM")
        yield labels, np.where(is_new, np.nan, values)
        yield exporters.as_dcgm_4_9(labels, np.where(is_new, values, np.nan))


def _hami_samples(node, index):
    labels = exporters.hami_labels(exporters.HAMI_CARD, f"{node.name}-{index}")
    yield labels, node.cards[index].work(GPU_UTIL)
    yield from _hami_pod_samples(node, index)


def _hami_pod_samples(node, index):
    for each in filter(lambda each: each.pod, node.cards[index].tenancies):
        card, pod = f"{node.name}-{index}", f"default/{each.pod}"
        labels = exporters.hami_labels(
            exporters.HAMI_POD, card, pod, honor_labels=node.honor_labels
        )
        yield labels, np.where(each.holds, each.work * (each.engine == GPU_UTIL), np.nan)


def _amd_samples(node, index):
    metrics = exporters.AMD_GFX, exporters.AMD_VIDEO
    for labels, values in _whole_samples(node, index, exporters.amd_labels, metrics):
        prefixed = labels | {"__name__": f"amd_{labels['__name__']}"}
        yield labels, np.where(node.upgraded <= MINUTES, np.nan, values)
        yield prefixed, np.where(node.upgraded <= MINUTES, values, np.nan)


def _ascend_samples(node, index):
    metrics = exporters.ASCEND_CORE, exporters.ASCEND_VECTOR
    return _whole_samples(node, index, exporters.ascend_labels, metrics)


def _whole_samples(node, index, labels_of, metrics):
    """The `metrics` are those of the main engine and of another."""
    card = node.cards[index]
    named = [(f"default/{each.pod}", holds) for each, holds in _named_tenancies(node, index)]
    is_free = ~np.any([MINUTES[0] > MINUTES, *(holds for _, holds in named)], axis=0)
    for metric, work in zip(
        metrics, (card.work(GPU_UTIL), card.work(ENCODER, DECODER)), strict=True
    ):
        for pod, holds in ("", is_free), *named:
            labels = labels_of(metric, node.name, index, pod, honor_labels=node.honor_labels)
            yield labels, np.where(holds, work, np.nan)


_SAMPLES = {
    "DCGM": _dcgm_samples,
    "DCGM 4.9": _dcgm_4_9_samples,
    "HAMi": _hami_samples,
    "AMD": _amd_samples,
    "Ascend": _ascend_samples,
}


def _named_tenancies(node, index):
    """Return the pods that the exporter names on a card, each with the minutes in which it does."""
    if node.setup in {"unnamed", *HAMI}:
        return []
    if node.setup == "mps":
        index = (index + 1) % CARDS
    named = [(each, each.holds) for each in node.cards[index].tenancies if each.pod]
    return named[:1] if node.setup in {"one named", "mps", "unlabelled"} else named
