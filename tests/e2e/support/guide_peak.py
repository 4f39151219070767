"""The workloads of the guide "Run a first gang", with their GPUs from a device plugin or from DRA.

The objects of the drivers are written here. No driver and no kubelet runs.
"""

import json
import re
import urllib.request
from collections import Counter
from enum import StrEnum

import yaml

from tests.e2e.support.npu_cluster import EXAMPLE, PODS
from tests.e2e.support.volcano_cluster import BATCH_JOBS, DEPLOYMENTS, GPU
from tests.support.builders import dra_manifests as dra
from tests.support.harness.polling import eventually
from tests.support.harness.tutorials import ROOT

DRA = "/apis/resource.k8s.io/v1"
CLAIMS = f"{DRA}/namespaces/default/resourceclaims"
_TEMPLATES = f"{DRA}/namespaces/default/resourceclaimtemplates"
_GUIDE = ROOT / "docs/guides/first-gang.md"


class Supply(StrEnum):
    PLUGIN = "plugin"
    CLAIMS = "claims"
    ONLY_CLAIMS = "claims-without-requests"
    CHANNEL = "plugin-and-channel"
    BACKED = "backed"


class GuidePeak:
    """`cluster` is an `NpuCluster` that has these nodes with eight GPUs each."""

    def __init__(self, cluster, nodes, supply, scheduler):
        self.cluster, self._plane = cluster, cluster.plane
        self._nodes, self._supply, self._scheduler = nodes, supply, scheduler
        self._version = self._plane.request("GET", CLAIMS)["metadata"]["resourceVersion"]

    def __enter__(self):
        plane = self._plane
        if self._supply is Supply.CHANNEL:
            plane.create(f"{DRA}/deviceclasses", dra.channel_class())
            plane.create(_TEMPLATES, dra.claim_template("own", deviceClassName=dra.CHANNEL_CLASS))
            for node in self._nodes:
                plane.create(f"{DRA}/resourceslices", dra.channel_slice(node))
        elif self._supply is not Supply.PLUGIN:
            plane.create(f"{DRA}/deviceclasses", dra.device_class(extendedResourceName=GPU))
            plane.create(_TEMPLATES, dra.claim_template("own", 8))
            for node in self._nodes:
                cards = [dra.gpu(node, index) for index in range(8)]
                plane.create(f"{DRA}/resourceslices", dra.resource_slice(node, cards))
            self._advertise(None)
        return self

    def __exit__(self, *_):
        plane = self._plane
        for path in (BATCH_JOBS, DEPLOYMENTS):
            plane.request("DELETE", path, {"propagationPolicy": "Background"})
        eventually(lambda: plane.request("DELETE", PODS)["items"] + self.claims(), lambda x: not x)
        for path in (_TEMPLATES, f"{DRA}/resourceslices", f"{DRA}/deviceclasses"):
            plane.request("DELETE", path)
        self._advertise(8)
        assert not self._devices_in_two_claims()

    def train(self):
        job = yaml.safe_load((EXAMPLE / "training.yaml").read_text())
        self._plane.create(BATCH_JOBS, self._adapted(job))

    def serve(self):
        (text,) = re.findall(r"```yaml\n(.*?)```", _GUIDE.read_text(), re.DOTALL)
        deployment = self._adapted(yaml.safe_load(text))
        # Behind Volcano, the replicas start one by one only with this.
        deployment["spec"]["template"]["metadata"]["annotations"] = {
            "huawei.com/schedule_minAvailable": "1"
        }
        self._plane.create(DEPLOYMENTS, deployment)

    def scale(self, replicas):
        self._plane.patch(f"{DEPLOYMENTS}/chat", {"spec": {"replicas": replicas}})

    def ranks(self):
        """Return the uid and node of the running pod of each rank."""
        return {
            pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"]: (
                pod["metadata"]["uid"],
                pod["spec"]["nodeName"],
            )
            for pod in self.cluster.pods("train")
            if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
        }

    def wait_for_ranks(self):
        return eventually(self.ranks, lambda ranks: len(ranks) == 2, timeout_s=120)

    def claims(self):
        return self._plane.request("GET", CLAIMS)["items"]

    def _advertise(self, count):
        status = {"capacity": {GPU: count}, "allocatable": {GPU: count}}
        for node in self._nodes:
            self._plane.patch(f"/api/v1/nodes/{node}/status", {"status": status})

    def _adapted(self, workload):
        spec = workload["spec"]["template"]["spec"]
        spec["schedulerName"] = self._scheduler
        if self._supply in {Supply.CLAIMS, Supply.ONLY_CLAIMS, Supply.CHANNEL}:
            spec["resourceClaims"] = [{"name": "own", "resourceClaimTemplateName": "own"}]
            resources = spec["containers"][0]["resources"]
            if self._supply is Supply.CLAIMS:
                resources["limits"] = {"cpu": "1"}
            elif self._supply is Supply.ONLY_CLAIMS:
                del resources["limits"]
            resources["claims"] = [{"name": "own"}]
        return workload

    def _devices_in_two_claims(self):
        """Go through every version that a claim has had."""
        query = f"watch=1&timeoutSeconds=1&resourceVersion={self._version}"
        headers = {"Authorization": "Bearer admin-token"}
        request = urllib.request.Request(f"{self._plane.url}{CLAIMS}?{query}", headers=headers)
        with urllib.request.urlopen(request, context=self._plane.trust, timeout=30) as response:
            events = [json.loads(line) for line in response]
        assert events or self._supply is Supply.PLUGIN or self._scheduler == "volcano"
        devices, doubles = {}, set()
        for event in events:
            assert event["type"] != "ERROR", event
            claim = event["object"]
            allocation = claim["status"].get("allocation") if event["type"] != "DELETED" else None
            results = allocation["devices"]["results"] if allocation else ()
            devices[claim["metadata"]["uid"]] = [(r["pool"], r["device"]) for r in results]
            users = Counter(device for own in devices.values() for device in own)
            doubles |= {device for device, count in users.items() if count > 1}
        return doubles


def nodes_of(ranks):
    return {rank: node for rank, (_, node) in ranks.items()}
