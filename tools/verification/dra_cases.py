"""The clusters and cases of `--dra`, whose GPUs come through Dynamic Resource Allocation (DRA).

A pod names a claim, or is *backed*: it requests `nvidia.com/gpu`, which a DeviceClass supplies.
Other reasons to stay pending are rare here, so that devices and their quotas decide most cases.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from random import Random

from tools.verification import features
from tools.verification.api import Object, new_object
from tools.verification.clusters import daemon_sets, generate_pools, with_probability
from tools.verification.generator import WorkloadGenerator, populate
from tools.verification.scenario import (
    CLAIM_COUNT,
    DEVICE_DRIVER,
    GPU,
    GPU_MODEL,
    Case,
    Cluster,
    Pool,
    Workload,
)

NIC_DRIVER = "dra.net"
PCIE_ROOT = "resource.kubernetes.io/pcieRoot"
CLASS_DEVICES = f"{DEVICE_DRIVER}.deviceclass.resource.k8s.io/devices"
ATTRIBUTES = f"device.attributes['{DEVICE_DRIVER}']"
FAULT_TAINT = {"key": f"{DEVICE_DRIVER}/xid", "value": "48", "effect": "NoSchedule"}
REPAIR_TAINT = {"key": "example.com/maintenance", "effect": "NoSchedule"}
# Memory and compute capability.
MODELS = {
    "Tesla-T4": ("15Gi", "7.5.0"),
    "NVIDIA-L4": ("22Gi", "8.9.0"),
    "NVIDIA-A100-SXM4-80GB": ("80Gi", "8.0.0"),
}
# Every namespace has a template and a claim of this name, each for one GPU.
STORED = "one-gpu"
POD_FEATURES = (
    features.node_selector,
    features.pod_anti_affinity,
    features.preferred_pod_affinity,
    features.sidecar,
    features.init_container,
)


@dataclass(kw_only=True)
class DraPool(Pool):
    """A pool whose GPUs are published by a driver. Two GPUs share a PCIe root, and its NIC.

    The first NIC serves the second root too.
    """

    has_nics: bool = False
    faulty_cards: dict[str, int] = field(default_factory=dict)
    """The index of the card that the driver has tainted, by node."""
    missing_attributes: dict[int, str] = field(default_factory=dict)
    """By the index of the card. A selector that reads the attribute fails with an error."""

    def slices(self, node: str) -> list[Object]:
        cards = [self._card(node, index) for index in range(self.gpus)]
        slices = [_slice(node, DEVICE_DRIVER, cards)]
        if self.has_nics:
            nics = [
                {"name": f"nic-{index // 2}", "attributes": {PCIE_ROOT: _pcie_root(index)}}
                for index in range(0, self.gpus, 2)
            ]
            roots = [_pcie_root(index)["string"] for index in (0, 2)]
            nics[0]["attributes"] = {PCIE_ROOT: {"strings": roots}}
            slices.append(_slice(node, NIC_DRIVER, nics))
        return slices

    def _card(self, node: str, index: int) -> Object:
        memory, capability = MODELS[self.labels[GPU_MODEL]]
        attributes = {
            "type": {"string": "gpu"},
            "productName": {"string": self.labels[GPU_MODEL]},
            "cudaComputeCapability": {"version": capability},
            PCIE_ROOT: _pcie_root(index),
        }
        if index in self.missing_attributes:
            del attributes[self.missing_attributes[index]]
        card: Object = {
            "name": f"gpu-{index}",
            "attributes": attributes,
            "capacity": {"memory": {"value": memory}},
        }
        if self.faulty_cards.get(node) == index:
            card["taints"] = [FAULT_TAINT]
        return card


def _pcie_root(card_index: int) -> Object:
    return {"string": f"pci0000:{card_index // 2:02x}"}


def _slice(node: str, driver: str, devices: list[Object]) -> Object:
    pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
    spec = {"driver": driver, "nodeName": node, "pool": pool, "devices": devices}
    return new_object("ResourceSlice", f"{node}-{driver}", spec=spec)


def generate(seed: int, index: int) -> tuple[Cluster, list[Case]]:
    rng = Random(f"{seed}/{index}/dra")  # noqa: S311
    cluster = _cluster(rng, str(index))
    return cluster, populate(rng, cluster, DraWorkloadGenerator(rng, cluster))


def _cluster(rng: Random, name: str) -> Cluster:
    namespaces = dict.fromkeys((f"ml-{name}", f"web-{name}"))
    cluster = Cluster(name=name, pools=_pools(rng), namespaces=namespaces)
    is_gpu = f"device.driver == '{DEVICE_DRIVER}' && {ATTRIBUTES}.type == 'gpu'"
    gpu_class = {"selectors": _selectors(is_gpu), "extendedResourceName": GPU}
    nic_class = {"selectors": _selectors(f"device.driver == '{NIC_DRIVER}'")}
    cluster.objects += [
        new_object("DeviceClass", DEVICE_DRIVER, spec=gpu_class),
        new_object("DeviceClass", NIC_DRIVER, spec=nic_class),
        *daemon_sets(rng, cluster),
    ]
    for namespace in namespaces:
        spec = {"devices": {"requests": [_request("gpu", _gpus(1))]}}
        cluster.objects += [
            new_object("Namespace", namespace),
            new_object("ResourceClaimTemplate", STORED, namespace, spec={"spec": spec}),
            new_object("ResourceClaim", STORED, namespace, spec=spec),
        ]
        if with_probability(rng, 0.55):
            objects = cluster.late_objects if with_probability(rng, 0.15) else cluster.objects
            objects.append(_quota(rng, namespace))
    cluster.late_objects += _taint_rules(rng, cluster)
    cluster.is_scaled_down = with_probability(rng, 0.3)
    return cluster


def _pools(rng: Random) -> list[Pool]:
    pools = []
    for pool in generate_pools(rng):
        # The first GPU pool always has a driver. Another one may still have a device plugin.
        has_plugin = pool.name == "gpu1" and with_probability(rng, 0.4)
        pools.append(_with_driver(rng, pool) if pool.gpus and not has_plugin else pool)
    if with_probability(rng, 0.3):
        pools.append(_outdated_pool(rng, next(pool for pool in pools if pool.has_dra)))
    return pools


def _with_driver(rng: Random, plain: Pool) -> DraPool:
    pool = DraPool(**vars(plain), has_nics=with_probability(rng, 0.6))
    pool.has_dra = True
    if pool.name == "gpu0":
        pool.size += 1
        pool.max_size += 1
    for index in range(pool.size):
        if with_probability(rng, 0.2):
            pool.faulty_cards[f"{pool.name}-{index}"] = rng.randrange(pool.gpus)
    return pool


def _outdated_pool(rng: Random, like: Pool) -> Pool:
    """Return one node with a card on which selectors fail: those of claims, or that of the class."""
    name = "outdated"
    labels = {key: name if value == like.name else value for key, value in like.labels.items()}
    attribute = rng.choice(("productName", "productName", "type"))
    pool = replace(like, name=name, labels=labels, size=1, min_size=1, max_size=1)
    assert isinstance(pool, DraPool)
    pool.missing_attributes = {rng.randrange(pool.gpus): attribute}
    return pool


def _quota(rng: Random, namespace: str) -> Object:
    # The testbed reads from these two whether a quota's status is current.
    hard = {"pods": "100", CLAIM_COUNT: "100"}
    names = (CLASS_DEVICES, f"requests.{GPU}", CLAIM_COUNT)
    for name in rng.sample(names, rng.choice((1, 1, 2))):
        amounts = (3, 4, 6, 8) if name == CLAIM_COUNT else (4, 6, 8, 12)
        hard[name] = str(rng.choice(amounts))
    return new_object("ResourceQuota", "devices", namespace, spec={"hard": hard})


def _taint_rules(rng: Random, cluster: Cluster) -> Iterator[Object]:
    for node, pool in cluster.nodes().items():
        if pool.has_dra and with_probability(rng, 0.12):
            selector = {"driver": DEVICE_DRIVER, "pool": node}
            if with_probability(rng, 0.5):
                selector["device"] = f"gpu-{rng.randrange(pool.gpus)}"
            spec = {"deviceSelector": selector, "taint": REPAIR_TAINT}
            yield new_object("DeviceTaintRule", node, spec=spec)


def _selectors(expression: str) -> list[Object]:
    return [{"cel": {"expression": expression}}]


def _gpus(count: int, expression: str = "") -> Object:
    devices: Object = {"deviceClassName": DEVICE_DRIVER, "count": count}
    if expression:
        devices["selectors"] = _selectors(expression)
    return devices


def _request(name: str, devices: Object) -> Object:
    return {"name": name, "exactly": devices}


def _count(rng: Random) -> int:
    return rng.choice((1, 1, 1, 2, 2, 4))


def _is_a_model(rng: Random, cluster: Cluster) -> str:
    model = rng.choice([pool for pool in cluster.pools if pool.gpus]).labels[GPU_MODEL]
    return f"{ATTRIBUTES}.productName == '{model}'"


def whole_cards(rng: Random, _: Cluster) -> Object:
    return {"requests": [_request("gpu", _gpus(_count(rng)))]}


def model_selector(rng: Random, cluster: Cluster) -> Object:
    return {"requests": [_request("gpu", _gpus(_count(rng), _is_a_model(rng, cluster)))]}


def comparing_selector(rng: Random, _: Cluster) -> Object:
    memory = f"device.capacity['{DEVICE_DRIVER}'].memory"
    expressions = (
        f"{memory}.compareTo(quantity('{rng.choice((20, 40))}Gi')) >= 0",
        f"{ATTRIBUTES}.cudaComputeCapability.isGreaterThan(semver('7.5.0'))",
        f"'productName' in {ATTRIBUTES} && {ATTRIBUTES}.productName.startsWith('NVIDIA')",
    )
    return {"requests": [_request("gpu", _gpus(_count(rng), rng.choice(expressions)))]}


def device_toleration(rng: Random, _: Cluster) -> Object:
    key = rng.choice((FAULT_TAINT, REPAIR_TAINT))["key"]
    devices = _gpus(_count(rng)) | {"tolerations": [{"key": key, "operator": "Exists"}]}
    return {"requests": [_request("gpu", devices)]}


def pcie_constraint(rng: Random, _: Cluster) -> Object:
    kind = rng.choice(("matchAttribute", "matchAttribute", "distinctAttribute"))
    devices = _gpus(rng.choice((2, 2, 2, 3)))
    return {"requests": [_request("gpu", devices)], "constraints": [{kind: PCIE_ROOT}]}


def aligned_nic(rng: Random, _: Cluster) -> Object:
    requests = [
        _request("gpu", _gpus(rng.randint(1, 2))),
        _request("nic", {"deviceClassName": NIC_DRIVER}),
    ]
    return {"requests": requests, "constraints": [{"matchAttribute": PCIE_ROOT}]}


def alternatives(rng: Random, cluster: Cluster) -> Object:
    choices = [
        {"name": "best", **_gpus(_count(rng), _is_a_model(rng, cluster))},
        {"name": "any", **_gpus(rng.randint(1, 2))},
    ]
    return {"requests": [{"name": "gpu", "firstAvailable": choices}]}


def all_cards(_rng: Random, _: Cluster) -> Object:
    devices = {"deviceClassName": DEVICE_DRIVER, "allocationMode": "All"}
    return {"requests": [_request("gpu", devices)]}


# What a claim asks for, and how often.
CLAIM_CONTENTS: dict[Callable[[Random, Cluster], Object], int] = {
    whole_cards: 4,
    model_selector: 4,
    comparing_selector: 2,
    device_toleration: 2,
    pcie_constraint: 2,
    aligned_nic: 2,
    alternatives: 3,
    all_cards: 1,
}


def _new_claim_spec(rng: Random, cluster: Cluster, workload: Workload) -> Object:
    (content,) = rng.choices(list(CLAIM_CONTENTS), list(CLAIM_CONTENTS.values()))
    workload.features.append(content.__name__)
    return {"devices": content(rng, cluster)}


def _use_claim(workload: Workload, **source: str) -> None:
    workload.spec["resourceClaims"] = [{"name": "devices", **source}]
    workload.container["resources"]["claims"] = [{"name": "devices"}]


def _use_new_template(workload: Workload, spec: Object) -> None:
    name = workload.companion("ResourceClaimTemplate", "devices", spec={"spec": spec})
    _use_claim(workload, resourceClaimTemplateName=name)


def new_template(rng: Random, cluster: Cluster, workload: Workload) -> None:
    _use_new_template(workload, _new_claim_spec(rng, cluster, workload))


def stored_template(_rng: Random, _: Cluster, workload: Workload) -> None:
    _use_claim(workload, resourceClaimTemplateName=STORED)


def new_shared_claim(rng: Random, cluster: Cluster, workload: Workload) -> None:
    spec = _new_claim_spec(rng, cluster, workload)
    name = workload.companion("ResourceClaim", "devices", spec=spec)
    _use_claim(workload, resourceClaimName=name)


def stored_shared_claim(_rng: Random, _: Cluster, workload: Workload) -> None:
    _use_claim(workload, resourceClaimName=STORED)


def backed(rng: Random, cluster: Cluster, workload: Workload) -> None:
    workload.container["resources"]["limits"] = {GPU: str(_count(rng))}
    if with_probability(rng, 0.15):
        second = features.new_container("second", {"limits": {GPU: "1"}})
        workload.spec["containers"].append(second)
        workload.features.append("backed_second_container")
    # kube-scheduler fails to bind a pod with a claim whose `nvidia.com/gpu` comes from a device
    # plugin, if a DeviceClass also backs that name.
    has_plugin = any(pool.gpus and not pool.has_dra for pool in cluster.pools)
    if not has_plugin and with_probability(rng, 0.15):
        requests = [_request("nic", {"deviceClassName": NIC_DRIVER})]
        _use_new_template(workload, {"devices": {"requests": requests}})
        workload.features.append("backed_with_nic_claim")


# How a pod gets its GPUs, and how often.
FORMS: dict[features.Edit, int] = {
    new_template: 9,
    stored_template: 2,
    new_shared_claim: 2,
    stored_shared_claim: 1,
    backed: 8,
}


class DraWorkloadGenerator(WorkloadGenerator):
    def generate(self, kind: str, replicas: int, *, is_running: bool = False) -> Workload:
        rng, cluster = self._rng, self._cluster
        cpus = rng.choice((1, 1, 2, 5))
        resources = {"requests": {"cpu": str(cpus), "memory": f"{2 * cpus}Gi"}}
        workload = self._plain_workload(kind, replicas, resources)
        if with_probability(rng, 0.95):
            workload.spec["tolerations"] = [features.GPU_TOLERATION]
        edits = rng.choices(list(FORMS), list(FORMS.values()))
        if with_probability(rng, 0.25):
            edits.append(rng.choice(POD_FEATURES))
        if is_running and kind == "Deployment" and with_probability(rng, 0.15):
            edits.append(features.disruption_budget)
        for edit in edits:
            edit(rng, cluster, workload)
            workload.features.append(edit.__name__)
        return workload
