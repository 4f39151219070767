"""The objects of a chart that knows nothing of Springtide, and a way to run commands on them."""

import json
from typing import NamedTuple

from springtide.cli.main import run
from springtide.wire import yaml

LABELS = {"app": "chat"}
PERMISSIONS = [
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "Role",
    "RoleBinding",
]
CONFIG = {
    "kind": "ReplicasConfiguration",
    "prometheus": {"url": "http://prometheus.monitoring:9090"},
    "replicas": {"min": 1, "max": 8},
    "schedule": {"period": "65s"},
    "policies": {
        "custom": [
            {
                "metric": "hpa_inflight_requests",
                "aggregation": {"operator": "sum"},
                "thresholds": {"up": 32, "down": 24},
            }
        ]
    },
}
_API_VERSIONS = {
    "Deployment": "apps/v1",
    "StatefulSet": "apps/v1",
    "PodDisruptionBudget": "policy/v1",
    "NetworkPolicy": "networking.k8s.io/v1",
    "RoleBinding": "rbac.authorization.k8s.io/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "ScaledObject": "keda.sh/v1alpha1",
}


def obj(kind, name="chat", **fields):
    return {
        "apiVersion": _API_VERSIONS.get(kind, "v1"),
        "kind": kind,
        "metadata": {"name": name},
        **fields,
    }


def server(**fields):
    return {"name": "server", "image": "vllm/vllm-openai", **fields}


def workload(*containers, name="chat", kind="Deployment", **pod):
    labels = {"app": name}
    if "serviceAccountName" not in pod:
        pod = {"serviceAccountName": "models", "automountServiceAccountToken": False, **pod}
    pod = {"containers": [*containers] or [server()], **pod}
    template = {"metadata": {"labels": labels}, "spec": pod}
    return obj(kind, name, spec={"selector": {"matchLabels": labels}, "template": template})


def service(**spec):
    return obj("Service", spec={"selector": LABELS, **spec})


def mounting(container, path, text):
    """Return a workload whose container has this file, and the file's ConfigMap."""
    folder, _, name = path.rpartition("/")
    container = container | {"volumeMounts": [{"name": "files", "mountPath": folder}]}
    volume = {"name": "files", "configMap": {"name": "files"}}
    return [workload(container, volumes=[volume]), obj("ConfigMap", "files", data={name: text})]


def autoscaler(kind="HorizontalPodAutoscaler", name="chat", **spec):
    return obj(kind, name, spec={"scaleTargetRef": {"kind": "Deployment", "name": "chat"}, **spec})


class Output(NamedTuple):
    code: int
    text: str
    errors: str

    @property
    def documents(self):
        """The objects as kubectl reads them."""
        assert self.code == 0, self.errors
        return [document.value for document in yaml.load_documents(self.text.encode(), "output")]

    @property
    def kinds(self):
        return [document["kind"] for document in self.documents]

    @property
    def warnings(self):
        assert self.code == 0, self.errors
        return "\n".join(line for line in self.errors.splitlines() if line.startswith("Warning:"))

    def only(self, *kinds):
        (document,) = (document for document in self.documents if document["kind"] in kinds)
        return document

    @property
    def pod(self):
        return self.only("Deployment", "StatefulSet")["spec"]["template"]["spec"]

    @property
    def sidecar(self):
        return self.pod["containers"][-1]


def run_replicas(folder, capsys, arguments, files):
    """Run a command with each of `files`, which is text or data, as the value of its option."""
    for option, content in files.items():
        path = folder / f"{option.strip('-')}.yaml"
        path.write_text(content if isinstance(content, str) else json.dumps(content), "utf-8")
        arguments = [*arguments, option, str(path)]
    code = run(["replicas", *arguments])
    return Output(code, *capsys.readouterr())


def changed_values(before, after, path=""):
    """Return the paths at which `after` has changed or lost a value. Additions do not count."""
    if isinstance(before, dict) and isinstance(after, dict) and before.keys() <= after.keys():
        pairs = [(key, value, after[key]) for key, value in before.items()]
    elif isinstance(before, list) and isinstance(after, list) and len(before) <= len(after):
        pairs = [(index, value, after[index]) for index, value in enumerate(before)]
    else:
        return [] if before in (None, after) else [path]
    return [found for key, old, new in pairs for found in changed_values(old, new, f"{path}/{key}")]
