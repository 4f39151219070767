"""Recognizes the pods of interactive notebooks by the labels that their controllers set."""

from typing import Final

from springtide.model.pod import Pod

KUBEFLOW_LABELS: Final = frozenset({"notebook-name", "notebooks.kubeflow.org/workspace-name"})
JUPYTERHUB_COMPONENT: Final = "singleuser-server"


def is_notebook(pod: Pod) -> bool:
    """Return whether a pod is a notebook of Kubeflow or JupyterHub."""
    labels = pod.labels
    components = labels.get("component"), labels.get("app.kubernetes.io/component")
    return JUPYTERHUB_COMPONENT in components or not KUBEFLOW_LABELS.isdisjoint(labels)
