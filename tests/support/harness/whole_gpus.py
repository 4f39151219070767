"""The autoscaler's harness with a stock device plugin and a scheduler that acts like kube-scheduler."""

from tests.support.builders.gpu_clusters import GPU, plain_node
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND, AutoscaledCluster


def whole_gpu_pool(labels=None, **fields):
    """Return a pool whose nodes have 8 GPUs, and these labels once the device plugin runs."""

    def registered(name, cards):
        return plain_node(name, {GPU: cards}, labels)

    return Pool(**{"cards": 8, "registered_node": registered, **fields})


class WholeGpuCluster(AutoscaledCluster):
    """Pods go to their nominated node or else the emptiest. A failed attempt clears a nomination.

    As in kube-scheduler, a pod is tried again only after a node or a bound pod has changed. No node
    accepts the workloads in `rejected`, for a reason that no object shows.
    """

    def __init__(self, **pools):
        super().__init__(**pools)
        self.rejected, self.is_scheduler_down, self._attempts = set(), False, {}
        del self.documents[1:]
        for group in self.documents[0]["groups"]:
            group["template"]["capacity"] = group["template"]["capacity"] | {GPU: "8"}

    def deploy(self, app, replicas, gpus=1, **spec):
        amounts = {GPU: str(gpus)}
        resources = {"requests": amounts, "limits": amounts}
        container = {"name": "main", "image": "registry.invalid/app:1", "resources": resources}
        super().deploy(app, replicas, containers=[container], **spec)

    @property
    def purchases(self):
        return sum(count for _, count in self.cloud.calls if count > 0)

    def _schedule(self):
        nodes = {node["metadata"]["name"]: node for node in self.store.list_objects(NODE_KIND)}
        for pod in () if self.is_scheduler_down else self.pending:
            name = pod["metadata"]["name"]
            free = {key: self._free(node, pod) for key, node in nodes.items()}
            inputs = repr(nodes), len(self.pending), len(self.rejected)
            if self._attempts.get(name) == inputs:
                continue
            self._attempts[name] = inputs
            feasible = [key for key in nodes if free[key] >= _gpus(pod)]
            nominated = pod["status"].get("nominatedNodeName")
            if feasible:
                node = nominated if nominated in feasible else max(feasible, key=free.get)
                status = {"phase": "Running", "conditions": None, "nominatedNodeName": None}
                change = {"spec": {"nodeName": node}, "status": status}
                self.store.merge(POD_KIND, "default", name, change)
            elif nominated:
                self.store.merge(POD_KIND, "default", name, {"status": {"nominatedNodeName": None}})

    def _free(self, node, pod):
        name, labels = node["metadata"]["name"], node["metadata"]["labels"]
        if (
            name in self.tainted
            or pod["metadata"]["labels"]["app"] in self.rejected
            or not pod["spec"].get("nodeSelector", {}).items() <= labels.items()
        ):
            return 0
        return int(node["status"]["allocatable"].get(GPU, 0)) - sum(
            _gpus(other)
            for other in self.store.list_objects(POD_KIND)
            if other["metadata"]["name"] != pod["metadata"]["name"]
            and name in {other["spec"].get("nodeName"), other["status"].get("nominatedNodeName")}
        )


def _gpus(pod):
    return int(pod["spec"]["containers"][0]["resources"]["limits"][GPU])
