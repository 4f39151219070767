"""A random truth of which cards work, when and for whom, and the cluster and samples that follow.

Times are minutes from now. Each node is a pool of its own, and each pod a workload.
"""

import random
from dataclasses import dataclass, field

import numpy as np

from springtide.base.timestamps import format_timestamp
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
HAMI_POD = "hami_container_device_utilization_ratio"

EXCLUSIVE = ("whole", "plugin down", "unnamed", "mig")
SLICED = ("one named", "per process", "blind", "mps", "unlabelled")
HAMI = ("hami", "hami monitor")
NAMING_ALL = ("whole", "plugin down", "mig", "per process", "blind", "hami monitor")
"""The set-ups in which the series name every pod on its true card."""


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
        """Return whether it has worked in the window for those that are on it now."""
        return any(each.work[MINUTES > -WINDOW].any() for each in self.present)

    @property
    def is_surely_wasted(self):
        """Return whether it is free, is held by a crashing pod, or was held and idle throughout."""
        if all(each.is_crashing for each in self.present):
            return True
        is_held = all(each.pod and each.start < MINUTES[0] for each in self.tenancies)
        return is_held and not any(each.work.any() for each in self.tenancies)


@dataclass
class Node:
    name: str
    setup: str
    cards: list[Card]
    host_label: str
    honor_labels: bool
    has_twin: bool
    """Another cluster in the store has pods of the same names, which do nothing."""


@dataclass
class Truth:
    seed: int
    nodes: list[Node]
    scraped: np.ndarray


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
        name, setup = f"n{number}-0", rng.choice(setups)
        host_label = rng.choice(("Hostname", "hostname"))
        cards = _cards(rng, name, setup, scraped)
        has_twin = rng.random() < 0.2
        nodes.append(Node(name, setup, cards, host_label, rng.random() < 0.3, has_twin))
    return Truth(seed, nodes, scraped)


def _cards(rng, node, setup, scraped):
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
            engine = GPU_UTIL if setup == "mig" else rng.choice((*[GPU_UTIL] * 4, ENCODER, DECODER))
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
    patterns = (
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
    elif node.setup == "mig":
        result = plain_node(node.name, {MIG: CARDS})
    elif node.setup == "unlabelled":
        result = cloud_node(node.name, "g5.12xlarge", CARDS * SLICES)
    elif node.setup in SLICED:
        strategy = "mps" if node.setup == "mps" else "time-slicing"
        labels = {f"{GPU}.replicas": str(SLICES), f"{GPU}.sharing-strategy": strategy}
        result = plain_node(node.name, {GPU: CARDS * SLICES}, labels)
    else:
        result = plain_node(node.name, {GPU: CARDS})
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
    if node.setup == "mig":
        pod["spec"]["containers"][0]["resources"] = {"limits": {MIG: str(len(indexes))}}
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
        for labels, values in _card_samples(node, index):
            yield labels | {"cluster": "ours"}, values
            if node.has_twin and "UUID" in labels:
                twin = {"UUID": f"{labels['UUID']}-twin", node.host_label: f"twin-{seed}"}
                yield labels | twin | {"cluster": "twin"}, values * 0


def _card_samples(node, index):
    card, setup = node.cards[index], node.setup
    uuid = f"{node.name}-{0 if setup == 'mig' else index}"

    def series(metric, pod="", **extra):
        if setup == "mig":
            extra |= {"GPU_I_ID": str(index), "GPU_I_PROFILE": "1g.10gb"}
        pod, extra[node.host_label] = pod and f"default/{pod}", node.name
        return dcgm_labels(metric, uuid, pod, honor_labels=node.honor_labels, **extra)

    named = _named_tenancies(node, index)
    is_free = ~np.any([MINUTES[0] > MINUTES, *(holds for _, holds in named)], axis=0)
    for engine in (GPU_UTIL,) if setup == "mig" else (GPU_UTIL, ENCODER, DECODER):
        work = sum((each.work for each in card.tenancies if each.engine == engine), MINUTES * 0.0)
        metric, work = (ENGINE_ACTIVE, work / 100) if setup == "mig" else (engine, work)
        has_own = setup in {"per process", "blind"} and engine == GPU_UTIL
        yield series(metric), np.where(is_free | has_own, work, np.nan)
        for each, holds in named:
            if has_own:
                own = each.work * (setup == "per process" and each.engine == engine)
                yield series(metric, each.pod, pod_uid=each.pod), np.where(holds, own, np.nan)
            else:
                yield series(metric, each.pod), np.where(holds, work, np.nan)
    for each in card.tenancies if setup == "hami monitor" else ():
        if each.pod:
            labels = {"namespace": "default", "pod": each.pod, "device_uuid": f"GPU-{uuid}"}
            own = each.work * (each.engine == GPU_UTIL)
            yield labels | {"__name__": HAMI_POD}, np.where(each.holds, own, np.nan)


def _named_tenancies(node, index):
    """Return the pods that the exporter names on a card, each with the minutes in which it does."""
    if node.setup in {"unnamed", *HAMI}:
        return []
    if node.setup == "mps":
        index = (index + 1) % CARDS
    named = [(each, each.holds) for each in node.cards[index].tenancies if each.pod]
    return named[:1] if node.setup in {"one named", "mps", "unlabelled"} else named
