"""Manifests of built-in kinds, and what a cluster holds once they have been applied."""

import copy
import json

from springtide.cli.main import run
from tests.support.builders.queued_jobs import GPU

CREATED = "2026-03-01T10:00:00Z"


def node(name, gpus=1, **labels):
    amounts = {"cpu": "64", "memory": "256Gi", "pods": "110", GPU: str(gpus)}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "uid": name,
            "labels": {"kubernetes.io/hostname": name} | labels,
        },
        "status": {"allocatable": amounts, "conditions": [{"type": "Ready", "status": "True"}]},
    }


def manifest(version, kind, spec, name="w", **metadata):
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name} | metadata,
        "spec": spec,
    }


def template(gpus=1, image="app:1", **spec):
    container = {"name": "main", "image": image, "resources": {"limits": {GPU: gpus}}}
    return {"metadata": {"labels": {"app": "w"}}, "spec": {"containers": [container], **spec}}


def service(replicas=1, pods=None, kind="Deployment", **spec):
    spec |= {"replicas": replicas, "selector": {"matchLabels": {"app": "w"}}}
    return manifest("apps/v1", kind, spec | {"template": pods or template()})


def job(gpus=1, name="w", image="app:1", **spec):
    pods = template(gpus, image, restartPolicy="Never")
    return manifest("batch/v1", "Job", spec | {"template": pods}, name)


def stored(value, status=None, **metadata):
    value = copy.deepcopy(value)
    uid = f"uid-{value['kind']}-{value['metadata']['name']}"
    value["metadata"] |= {"namespace": "default", "uid": uid, "creationTimestamp": CREATED}
    value["metadata"] |= metadata
    return value | ({"status": status} if status else {})


def _owned_by(owner):
    names = {key: owner["metadata"][key] for key in ("name", "uid")}
    return [{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True} | names]


def running(workload, nodes, revision="old", *, is_ready=True):
    """Return the workload and a pod for each node, which is pending if the name is empty."""
    owner = stored(workload)
    objects = [owner]
    if workload["kind"] == "Deployment":
        replica_set = copy.deepcopy(workload) | {"kind": "ReplicaSet"}
        replica_set["spec"].pop("strategy", None)
        replica_set["metadata"]["name"] += f"-{revision}"
        replica_set["spec"]["template"]["metadata"]["labels"]["pod-template-hash"] = revision
        owner = stored(replica_set, ownerReferences=_owned_by(owner))
        objects.append(owner)
    pods = owner["spec"]["template"]
    for index, name in enumerate(nodes):
        spec = pods["spec"] | {"nodeName": name}
        pod = manifest(
            "v1", "Pod", spec, f"{owner['metadata']['name']}-{index}", **pods["metadata"]
        )
        ready = {"type": "Ready", "status": str(is_ready)}
        status = {"phase": "Running", "conditions": [ready]} if name else {"phase": "Pending"}
        objects.append(stored(pod, status, ownerReferences=_owned_by(owner)))
    return objects


class Reports:
    """Runs commands on a dump and a file of manifests."""

    def __init__(self, folder, capsys):
        self._folder, self._capsys = folder, capsys

    def run(self, command, cluster, manifests=(), *options):
        arguments = [command, "-o", "json", *options]
        for name, objects in (("cluster.json", cluster), ("manifest.json", manifests)):
            if objects:
                listed = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
                (self._folder / name).write_text(json.dumps(listed))
                arguments += ["-f", str(self._folder / name)]
        code = run(arguments)
        captured = self._capsys.readouterr()
        assert captured.out, captured.err
        return code, json.loads(captured.out)

    def verdict(self, cluster, manifests=(), *options):
        """Return the only job of `why`, which must agree with the exit code."""
        code, report = self.run("why", cluster, manifests, *options)
        (item,) = report["jobs"]
        assert (code == 0) == (item["verdict"] in {"StartsNow", "Scheduled"})
        return item
