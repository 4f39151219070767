"""Runs the Cluster Autoscaler binary that CLUSTER_AUTOSCALER names, with its kwok provider."""

import json
import os
import signal
import urllib.request
from contextlib import contextmanager

from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

VARIABLE = "CLUSTER_AUTOSCALER"
GRPC_VARIABLE = "EXTERNALGRPC_SERVER"
NAME = "cluster-autoscaler"
GROUP_NAME = "cluster-autoscaler.kwok.nodegroup/name"
MAX_COUNT = "cluster-autoscaler.kwok.nodegroup/max-count"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
POLICIES = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings"
REGISTRATION = """[
  JSONPatch{op: 'add', path: '/metadata/labels/kubernetes.io~1hostname', value: object.metadata.name},
  JSONPatch{
    op: 'add',
    path: '/status/conditions',
    value: [Object.status.conditions{type: 'Ready', status: 'False', reason: 'KubeletNotReady'}]
  }
]"""


def start_cluster_autoscaler(
    plane, templates, *flags, label="pool", max_size=200, variable=VARIABLE, **nodes
):
    """Serve an empty group for each template, named by its `label`. `nodes` configures the provider."""
    address = f"127.0.0.1:{free_port()}"
    command = [
        os.environ[variable],
        "--cloud-provider=kwok",
        f"--kubeconfig={plane.kubeconfig('admin')}",
        f"--address={address}",
        "--leader-elect=false",
        # Otherwise it does nothing while a node lacks the CSINode that a real kubelet creates.
        "--enable-csi-node-aware-scheduling=false",
        *flags,
    ]
    environ = configure_kwok_provider(plane, templates, label=label, max_size=max_size, **nodes)
    plane.processes.start(NAME, command, environ=environ)
    plane.processes.wait_until(lambda: _has_looped(address), "running", name=NAME, timeout_s=120)


def configure_kwok_provider(plane, templates, *, label="pool", max_size=200, **nodes):
    """Create the provider's ConfigMaps, and return the environment that it needs."""
    items = []
    for node in templates:
        own = node["metadata"].get("annotations", {})
        annotations = {MAX_COUNT: str(max_size)}
        annotations |= {key: own[key] for key in (GROUP_NAME, MAX_COUNT) if key in own}
        items.append(node | {"metadata": node["metadata"] | {"annotations": annotations}})
    documents = {
        "templates": {"apiVersion": "v1", "kind": "List", "items": items},
        "config": {
            "apiVersion": "v1alpha1",
            "readNodesFrom": "configmap",
            "nodegroups": {"fromNodeLabelKey": label},
            "nodes": {"skipTaint": True, **nodes},
            "configmap": {"name": "kwok-provider-templates"},
        },
    }
    for key, document in documents.items():
        metadata = {"name": f"kwok-provider-{key}"}
        plane.create(CONFIG_MAPS, {"metadata": metadata, "data": {key: json.dumps(document)}})
    return {
        "KUBECONFIG": plane.kubeconfig("admin"),
        "KWOK_PROVIDER_MODE": "local",
        "POD_NAMESPACE": "default",
    }


@contextmanager
def running_cluster_autoscaler(plane, labels, *flags):
    start_cluster_autoscaler(
        plane,
        [_template(labels)],
        "--scan-interval=2s",
        "--scale-down-unneeded-time=5s",
        "--scale-down-delay-after-add=0s",
        "--unremovable-node-recheck-timeout=2s",
        *flags,
    )
    with _kwok_provider_process(plane):
        yield


@contextmanager
def running_grpc_server(plane, labels):
    """Yield the address of the server that EXTERNALGRPC_SERVER names.

    It takes `--address`, and serves Cluster Autoscaler's kwok provider through its gRPC wrapper.
    """
    program = os.environ[GRPC_VARIABLE]
    address = f"127.0.0.1:{free_port()}"
    environ = configure_kwok_provider(plane, [_template(labels)])
    plane.processes.start(NAME, [program, f"--address={address}"], environ=environ)
    with _kwok_provider_process(plane):
        yield address


def _template(labels):
    amounts = {"cpu": "24", "memory": "96Gi", "pods": "110"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "template", "labels": labels},
        "status": {"capacity": amounts, "allocatable": amounts},
    }


@contextmanager
def _kwok_provider_process(plane):
    try:
        register_nodes_like_a_kubelet(plane)
        yield
    finally:
        plane.stop(NAME, sig=signal.SIGKILL)
        for path in (CONFIG_MAPS, BINDINGS, POLICIES):
            plane.request("DELETE", path)


def register_nodes_like_a_kubelet(plane, *patches):
    """Make new nodes start unready and with a hostname label, whichever provider creates them.

    `patches` are CEL expressions of more JSON patches.
    """
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["nodes"],
    }
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "reinvocationPolicy": "Never",
        "mutations": [
            {"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}
            for patch in (REGISTRATION, *patches)
        ],
    }
    plane.create(POLICIES, {"metadata": {"name": "kubelet"}, "spec": spec})
    plane.create(BINDINGS, {"metadata": {"name": "kubelet"}, "spec": {"policyName": "kubelet"}})
    probe = {"metadata": {"name": "probe", "labels": {"probe": "true"}}}
    eventually(
        lambda: plane.create("/api/v1/nodes?dryRun=All", probe)["status"],
        lambda status: "conditions" in status,
    )


def _has_looped(address):
    try:
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=5) as response:
            return b'cluster_autoscaler_last_activity{activity="main"}' in response.read()
    except OSError:
        return False
