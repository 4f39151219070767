"""Nodes, pods and pool definitions as API objects, for node group discovery."""

import json

import yaml

GPU = "nvidia.com/gpu"
L4 = {"acceleratorType": "nvidia-l4", "acceleratorCount": "1"}


def node(name, labels, *, gpus=1, cpu=8, hami_mib=0, annotations=(), **spec):
    amounts = {"cpu": str(cpu), "memory": "32Gi", "pods": "58", GPU: str(gpus)}
    annotations = dict(annotations)
    if hami_mib:
        card = {
            "count": 10,
            "devmem": hami_mib,
            "devcore": 100,
            "type": "NVIDIA A10G",
            "health": True,
        }
        cards = [{"id": f"GPU-{name}-{index}", "index": index, **card} for index in range(gpus)]
        annotations["hami.io/node-nvidia-register"] = json.dumps(cards)
        amounts[GPU] = str(10 * gpus)
    metadata = {"name": name, "labels": labels, "annotations": annotations}
    status = {"capacity": amounts, "allocatable": amounts}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": metadata,
        "spec": spec,
        "status": status,
    }


def pods(count, amounts=None, *, name="p", **spec):
    amounts = amounts or {GPU: "1"}
    spec["containers"] = [{"name": "main", "resources": {"limits": amounts, "requests": amounts}}]
    common = {"namespace": "ml", "labels": {"app": name}}
    return [
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": pod_name, "uid": pod_name, **common},
            "spec": spec,
        }
        for pod_name in (f"{name}-{index}" for index in range(count))
    ]


def daemon_pod(node_name, cpu):
    (pod,) = pods(1, {"cpu": cpu}, name=f"agent-{node_name}", nodeName=node_name)
    owner = {"kind": "DaemonSet", "name": "agent", "uid": "ds", "controller": True}
    pod["metadata"]["ownerReferences"] = [owner]
    return pod


def node_groups(*groups):
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": groups}


def eksctl(**group):
    groups = [{"name": "gpu", **group}]
    return {
        "apiVersion": "eksctl.io/v1alpha5",
        "kind": "ClusterConfig",
        "managedNodeGroups": groups,
    }


def gke(machine="g2-standard-8", zones="a", config=(), **fields):
    accelerators = [L4] if machine.startswith("g2") else []
    return {
        "name": "gpu",
        "config": {"machineType": machine, "accelerators": accelerators, **dict(config)},
        "autoscaling": {"enabled": True, "maxNodeCount": 2},
        "locations": list(zones),
        **fields,
    }


def aks(**fields):
    return {
        "name": "gpu",
        "vmSize": "standard_nc4as_t4_v3",
        "provisioningState": "Succeeded",
        "enableAutoScaling": True,
        "maxCount": 2,
        "nodeTaints": None,
        **fields,
    }


def eks(**fields):
    group = {
        "nodegroupName": "gpu",
        "nodegroupArn": "arn:aws:eks:us-east-1:111122223333:nodegroup/prod/gpu/1",
        "scalingConfig": {"minSize": 0, "maxSize": 2, "desiredSize": 0},
        "instanceTypes": ["g5.xlarge"],
        "amiType": "AL2023_x86_64_NVIDIA",
    }
    return {"nodegroup": group | fields}


def node_pool(*requirements, **spec):
    claim = {
        "nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"},
        "requirements": [
            {"key": key, "operator": operator, "values": values}
            for key, operator, *values in requirements
        ],
    }
    spec["template"] = {"spec": claim}
    return {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodePool",
        "metadata": {"name": "gpu"},
        "spec": spec,
    }


def machines(kind="MachineDeployment", *, maximum="2", hints=(), **spec):
    annotations = {f"capacity.cluster-autoscaler.kubernetes.io/{key}": hints[key] for key in hints}
    annotations["cluster.x-k8s.io/cluster-api-autoscaler-node-group-max-size"] = maximum
    metadata = {"name": "gpu", "namespace": "fleet", "annotations": annotations}
    spec.setdefault("clusterName", "prod")
    return {
        "apiVersion": "cluster.x-k8s.io/v1beta2",
        "kind": kind,
        "metadata": metadata,
        "spec": spec,
    }


def machine_node(name, machine_set):
    values = {
        "cluster-name": "prod",
        "cluster-namespace": "fleet",
        "owner-kind": "MachineSet",
        "owner-name": machine_set,
    }
    return node(name, {}, annotations={f"cluster.x-k8s.io/{key}": values[key] for key in values})


def status_map(text):
    metadata = {"name": "cluster-autoscaler-status", "namespace": "kube-system"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"status": text}}


def yaml_status(maxima, target=1, scale_up="NoActivity"):
    health = {"cloudProviderTarget": target, "minSize": 0}
    groups = [
        {"name": name, "health": {**health, "maxSize": size}, "scaleUp": {"status": scale_up}}
        for name, size in maxima.items()
    ]
    return status_map(yaml.safe_dump({"autoscalerStatus": "Running", "nodeGroups": groups}))


def text_status(maxima, target=1, scale_up="NoActivity"):
    groups = "".join(
        f"  Name:        {name}\n  Health:      Healthy (ready=1 unready=0 (resourceUnready=0) "
        f"cloudProviderTarget={target} (minSize=0, maxSize={size}))\n"
        f"  ScaleUp:     {scale_up} (ready=1 cloudProviderTarget={target})\n\n"
        for name, size in maxima.items()
    )
    return status_map(f"Cluster-autoscaler status at 2024-01-01:\n\nNodeGroups:\n{groups}")


def added(report):
    counts = {group["name"]: group["sizeAfter"] - group["sizeBefore"] for group in report["groups"]}
    return {name: count for name, count in counts.items() if count}


def notes(report):
    return " ".join(report["input"]["notes"])


def problems(report):
    return " ".join(problem["message"] for problem in report["problems"])


def custom(version, kind, name, spec, **metadata):
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, **metadata},
        "spec": spec,
    }
