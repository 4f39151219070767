"""Generates the nodes, classes, storage and namespace policies of a managed GPU cluster."""

from collections.abc import Iterator
from random import Random

from tools.verification.api import Object, new_object
from tools.verification.scenario import (
    DEVICE_DRIVER,
    DISK_DRIVER,
    GPU,
    GPU_MODEL,
    HOSTNAME,
    MIG,
    PRIORITIES,
    ZONE,
    Cluster,
    Pool,
)

ZONES = ("zone-a", "zone-b", "zone-c")
# The label that names a node's pool, and the start of its provider ID.
PROVIDERS = (
    ("cloud.google.com/gke-nodepool", "gce://project/zone/"),
    ("eks.amazonaws.com/nodegroup", "aws:///zone/"),
    ("kubernetes.azure.com/agentpool", "azure:///subscriptions/s/virtualMachines/"),
)
# CPUs, GiB of memory, GPUs, GPU model, hourly price.
CPU_MACHINES = ((4, 16, 0, "", 0.2), (8, 32, 0, "", 0.38), (16, 64, 0, "", 0.8))
GPU_MACHINES = (
    (8, 32, 1, "Tesla-T4", 0.75),
    (24, 96, 2, "NVIDIA-L4", 2.0),
    (48, 192, 4, "NVIDIA-L4", 3.7),
    (48, 340, 4, "NVIDIA-A100-SXM4-80GB", 16.0),
    (96, 680, 8, "NVIDIA-A100-SXM4-80GB", 30.0),
)
GPU_TAINT = {"key": GPU, "value": "present", "effect": "NoSchedule"}
DEDICATED_TAINT = {"key": "dedicated", "value": "ml", "effect": "NoSchedule"}
SPOT_TAINT = {"key": "spot", "value": "true", "effect": "PreferNoSchedule"}
RESERVED_TAINT = {"key": "reserved", "value": "true", "effect": "NoSchedule"}
RESERVED = {"example.com/tier": "reserved"}
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
CORDON_TAINT = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
NODE_PROTECTIONS = (
    "cluster-autoscaler.kubernetes.io/scale-down-disabled",
    "karpenter.sh/do-not-disrupt",
)
METRICS_PORT = 9100


def with_probability(rng: Random, probability: float) -> bool:
    return rng.random() < probability


def node_terms(key: str, values: list[str], operator: str = "In") -> Object:
    expression = {"key": key, "operator": operator, "values": values}
    return {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}


def claim_spec(
    storage_class: str | None, size: str = "10Gi", mode: str = "ReadWriteOnce"
) -> Object:
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": size}}}
    return spec if storage_class is None else {**spec, "storageClassName": storage_class}


def zonal_volume(name: str, zone: str, claim: Object) -> Object:
    """Return the disk that a provisioner creates for a claim."""
    reference = {key: claim["metadata"].get(key) for key in ("namespace", "name", "uid")}
    spec = {
        "capacity": claim["spec"]["resources"]["requests"],
        "accessModes": claim["spec"]["accessModes"],
        "storageClassName": claim["spec"]["storageClassName"],
        "claimRef": {key: value for key, value in reference.items() if value},
        "csi": {"driver": DISK_DRIVER, "volumeHandle": name},
        "nodeAffinity": {"required": node_terms(ZONE, [zone])},
    }
    return new_object("PersistentVolume", name, spec=spec)


def generate_cluster(rng: Random, name: str) -> Cluster:
    """Return a cluster without workloads."""
    # Admission plugins cache policies by namespace, so clusters do not share namespace names.
    levels = (*[None] * 5, "baseline", "baseline", "restricted")
    namespaces = {f"{team}-{name}": rng.choice(levels) for team in ("ml", "web")}
    cluster = Cluster(name=name, pools=list(generate_pools(rng)), namespaces=namespaces)
    for namespace, level in namespaces.items():
        labels = {"pod-security.kubernetes.io/enforce": level} if level else {}
        cluster.objects.append(new_object("Namespace", namespace, labels=labels))
        for policy, probability in ((_limit_range, 0.25), (_quota, 0.3)):
            if with_probability(rng, probability):
                objects = cluster.late_objects if with_probability(rng, 0.2) else cluster.objects
                objects.append(policy(rng, namespace))
    for part in (_classes, _storage, daemon_sets):
        cluster.objects.extend(part(rng, cluster))
    cluster.is_scaled_down = with_probability(rng, 0.8)
    cluster.node_patches = dict(_node_patches(rng, cluster))
    return cluster


def reserved_pools(rng: Random) -> list[Pool]:
    """Return two small pools of whole GPUs and one of slices, in which only those are scarce."""
    pools = []
    for name, size, gpus, resource in (
        ("large", rng.randint(1, 2), rng.choice((4, 4, 8)), GPU),
        ("small", 1, rng.choice((1, 2, 4, 5)), GPU),
        ("sliced", 1, 7, MIG),
    ):
        pool = Pool(
            name=name,
            labels={"pool": name, INSTANCE_TYPE: name, ZONE: ZONES[0], **RESERVED},
            taints=[RESERVED_TAINT],
            cpus=96,
            memory_gib=680,
            gpus=gpus,
            gpu_resource=resource,
            has_dra=False,
            max_pods=110,
            max_volumes=25,
            size=size,
            min_size=size,
            max_size=size,
            price=16.0,
            has_template=False,
            provider_prefix=PROVIDERS[0][1],
        )
        pools.append(pool)
    return pools


def generate_pools(rng: Random) -> Iterator[Pool]:
    pool_label, provider_prefix = rng.choice(PROVIDERS)
    zones = ZONES[: rng.randint(1, 3)]
    machines = {
        "system": rng.choice(CPU_MACHINES),
        **{f"cpu{index}": rng.choice(CPU_MACHINES) for index in range(rng.randint(0, 1))},
        **{f"gpu{index}": rng.choice(GPU_MACHINES) for index in range(rng.randint(1, 3))},
        **({"dra": rng.choice(GPU_MACHINES)} if with_probability(rng, 0.3) else {}),
    }
    for name, (cpus, memory_gib, gpus, model, price) in machines.items():
        is_system = name == "system"
        size = rng.randint(1, 2) if is_system else rng.choice((0, 0, 1, 1, 2, 2, 3))
        labels = {
            "pool": name,
            pool_label: name,
            ZONE: rng.choice(zones),
            "kubernetes.io/os": "linux",
            "kubernetes.io/arch": "amd64" if gpus or with_probability(rng, 0.85) else "arm64",
            INSTANCE_TYPE: f"c{cpus}-m{memory_gib}-g{gpus}",
            **({GPU_MODEL: model, "nvidia.com/gpu.present": "true"} if gpus else {}),
        }
        taints = [GPU_TAINT] if gpus and with_probability(rng, 0.7) else []
        if not is_system and with_probability(rng, 0.2):
            taints.append(rng.choice((DEDICATED_TAINT, SPOT_TAINT)))
        yield Pool(
            name=name,
            labels=labels,
            taints=taints,
            cpus=cpus,
            memory_gib=memory_gib,
            gpus=gpus,
            has_dra=name == "dra",
            max_pods=rng.choice((8, 29, 110, 110)),
            max_volumes=rng.choice((2, 25, 25, 25)),
            size=size,
            min_size=rng.choice((1, size)) if is_system else rng.choice((0, 0, size)),
            max_size=size + rng.choice((0, 1, 2, 3) if size else (1, 2, 3)),
            price=price,
            has_template=with_probability(rng, 0.5),
            provider_prefix=provider_prefix,
        )


def _limit_range(rng: Random, namespace: str) -> Object:
    limits = (
        {"type": "Container", "default": {"cpu": "2", "memory": "4Gi"}},
        {"type": "Container", "defaultRequest": {"cpu": "1", "memory": "2Gi"}},
        {
            "type": "Container",
            "default": {"memory": "32Gi"},
            "defaultRequest": {"cpu": "250m", "memory": "512Mi"},
        },
        {"type": "Container", "max": {"cpu": "8", "memory": "32Gi"}},
        {"type": "Container", "min": {"cpu": "200m"}},
        {"type": "Container", "maxLimitRequestRatio": {"memory": "2"}},
        {"type": "Pod", "max": {"memory": "64Gi"}},
    )
    return new_object("LimitRange", "limits", namespace, spec={"limits": [rng.choice(limits)]})


def _quota(rng: Random, namespace: str) -> Object:
    hard = rng.choice(
        (
            {f"requests.{GPU}": str(rng.choice((2, 4, 8, 16)))},
            {f"requests.{GPU}": "8", "requests.cpu": "64"},
            {"requests.cpu": str(rng.choice((16, 48))), "requests.memory": "256Gi"},
            {"limits.memory": "256Gi"},
            {"limits.cpu": "96", "limits.memory": "384Gi"},
        )
    )
    # The testbed reads from `pods` whether a quota's status is current.
    spec: Object = {"hard": {**hard, "pods": str(rng.choice((10, 50, 50)))}}
    if with_probability(rng, 0.15):
        scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["serving"]}
        spec["scopeSelector"] = {"matchExpressions": [scope]}
    return new_object("ResourceQuota", "compute", namespace, spec=spec)


def _classes(rng: Random, cluster: Cluster) -> Iterator[Object]:
    for name, value in PRIORITIES.items():
        if with_probability(rng, 0.9):
            yield new_object("PriorityClass", name, value=value)
    if with_probability(rng, 0.8):
        yield new_object("RuntimeClass", "nvidia", handler="nvidia")
    if with_probability(rng, 0.8):
        fields: Object = {"overhead": {"podFixed": {"cpu": "1", "memory": "2Gi"}}}
        if with_probability(rng, 0.5):
            pool = rng.choice(cluster.pools)
            fields["scheduling"] = {"nodeSelector": {"pool": pool.name}, "tolerations": pool.taints}
        yield new_object("RuntimeClass", "sandbox", handler="kata", **fields)
    if any(pool.has_dra for pool in cluster.pools):
        selector = {"cel": {"expression": f"device.driver == '{DEVICE_DRIVER}'"}}
        yield new_object("DeviceClass", DEVICE_DRIVER, spec={"selectors": [selector]})


def _storage(rng: Random, cluster: Cluster) -> Iterator[Object]:
    zones = sorted({pool.labels[ZONE] for pool in cluster.pools})
    delayed = {"volumeBindingMode": "WaitForFirstConsumer"}
    yield new_object("CSIDriver", DISK_DRIVER, spec={"attachRequired": True})
    standard = new_object("StorageClass", "standard", provisioner=DISK_DRIVER, **delayed)
    standard["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    yield standard
    topology = {"matchLabelExpressions": [{"key": ZONE, "values": [rng.choice(zones)]}]}
    yield new_object(
        "StorageClass", "one-zone", provisioner=DISK_DRIVER, allowedTopologies=[topology], **delayed
    )
    yield new_object("StorageClass", "local", provisioner="kubernetes.io/no-provisioner", **delayed)
    for node in cluster.nodes():
        if with_probability(rng, 0.4):
            spec = {
                "capacity": {"storage": "100Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "local",
                "local": {"path": "/mnt/disks/ssd0"},
                "nodeAffinity": {"required": node_terms(HOSTNAME, [node])},
            }
            yield new_object("PersistentVolume", f"local-{node}", spec=spec)
    for namespace in cluster.namespaces:
        volume = f"models-{namespace}"
        mode = "ReadWriteOncePod" if with_probability(rng, 0.15) else "ReadWriteOnce"
        spec = {**claim_spec("standard", mode=mode), "volumeName": volume}
        claim = new_object("PersistentVolumeClaim", "models", namespace, spec=spec)
        yield zonal_volume(volume, rng.choice(zones), claim)
        yield claim


def daemon_sets(rng: Random, _: Cluster) -> Iterator[Object]:
    everywhere = {"tolerations": [{"operator": "Exists"}]}
    port = {"containerPort": METRICS_PORT, "hostPort": METRICS_PORT}
    for name, cpu, ports, spec in (
        ("plugin", "50m", [], {**everywhere, "nodeSelector": {"nvidia.com/gpu.present": "true"}}),
        ("exporter", rng.choice(("100m", "500m")), [port], everywhere),
        ("logs", rng.choice(("200m", "1")), [], {}),
    ):
        if with_probability(rng, 0.45):
            container = {
                "name": name,
                "image": f"example.com/{name}:1",
                "ports": ports,
                "resources": {"requests": {"cpu": cpu, "memory": "256Mi"}},
            }
            template = {
                "metadata": {"labels": {"app": name}},
                "spec": {**spec, "containers": [container], "terminationGracePeriodSeconds": 0},
            }
            daemon_set = {"selector": {"matchLabels": {"app": name}}, "template": template}
            yield new_object("DaemonSet", name, "kube-system", spec=daemon_set)


def _node_patches(rng: Random, cluster: Cluster) -> Iterator[tuple[str, Object]]:
    for name, pool in cluster.nodes().items():
        if with_probability(rng, 0.08):
            yield name, {"spec": {"unschedulable": True, "taints": [*pool.taints, CORDON_TAINT]}}
        elif with_probability(rng, 0.08):
            yield name, {"metadata": {"annotations": {rng.choice(NODE_PROTECTIONS): "true"}}}
        elif pool.gpus > 1 and not pool.has_dra and with_probability(rng, 0.12):
            # The device plugin reports an unhealthy card.
            yield name, {"status": {"allocatable": {GPU: str(pool.gpus - 1)}}}
