"""Runs the Cluster Autoscaler binary that CLUSTER_AUTOSCALER names, with its kwok provider."""

import json
import os
import signal
from contextlib import contextmanager

import pytest

from tests.support.harness.ports import free_port

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
POLICIES = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings"


def configure_kwok_provider(plane, labels):
    """Define one empty group, and return the environment of a process that serves it."""
    amounts = {"cpu": "24", "memory": "96Gi", "pods": "110"}
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "template", "labels": labels, "annotations": {"test": "true"}},
        "status": {"capacity": amounts, "allocatable": amounts},
    }
    documents = {
        "templates": {"apiVersion": "v1", "kind": "List", "items": [node]},
        "config": {
            "apiVersion": "v1alpha1",
            "readNodesFrom": "configmap",
            "nodegroups": {"fromNodeLabelKey": "pool"},
            "nodes": {"skipTaint": True},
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
    command = [
        os.environ.get("CLUSTER_AUTOSCALER")
        or pytest.skip("not applicable: no CLUSTER_AUTOSCALER"),
        "--cloud-provider=kwok",
        f"--kubeconfig={plane.kubeconfig('admin')}",
        f"--address=127.0.0.1:{free_port()}",
        "--leader-elect=false",
        "--scan-interval=2s",
        "--scale-down-unneeded-time=5s",
        "--scale-down-delay-after-add=0s",
        "--unremovable-node-recheck-timeout=2s",
        *flags,
    ]
    _label_hostnames(plane)
    environ = configure_kwok_provider(plane, labels)
    plane.processes.start("cluster-autoscaler", command, environ=environ)
    try:
        yield
    finally:
        plane.stop("cluster-autoscaler", sig=signal.SIGKILL)
        for path in (CONFIG_MAPS, BINDINGS, POLICIES):
            plane.request("DELETE", path)


def _label_hostnames(plane):
    """Give new nodes the label that a kubelet sets and the kwok provider omits."""
    label = "Object{metadata: Object.metadata{labels: {'kubernetes.io/hostname': object.metadata.name}}}"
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
            {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": label}}
        ],
    }
    plane.create(POLICIES, {"metadata": {"name": "hostname"}, "spec": spec})
    plane.create(BINDINGS, {"metadata": {"name": "hostname"}, "spec": {"policyName": "hostname"}})
