"""Encodes pods and nodes for extender requests, each once.

Nodes and templates are keyed by their ledger names. Pods are keyed by everything that an extender
sees of them, and one pod represents all with the same key.
"""

from collections.abc import Callable, Iterable, Mapping

import msgspec

from springtide.engine.templates.builder import NodeTemplate
from springtide.model.pod import Pod, PodSpec
from springtide.wire import extender

Raws = Mapping[str, msgspec.Raw]


class RequestBodyCache:
    def __init__(
        self,
        raws: Raws,
        *,
        stored: frozenset[str],
        templates: Iterable[NodeTemplate],
        is_managed: Callable[[PodSpec], bool],
    ) -> None:
        """`raws` are the original objects and `stored` the keys of existing pods."""
        self._raws = raws
        self._stored = stored
        self._templates = {template.node.name: template for template in templates}
        self._is_managed = is_managed
        self._managed_by_spec: dict[PodSpec, bool] = {}
        self._pod_keys: dict[str, str] = {}
        self._by_template: dict[tuple[int, str, PodSpec], str] = {}
        self._pods: dict[str, bytes] = {}
        self._nodes: dict[str, bytes] = {}

    def pod_key(self, pod: Pod) -> str:
        """Return the pod's key, or an empty string if no extender manages it."""
        key = self._pod_keys.get(pod.uid)
        if key is None:
            key = self._pod_keys[pod.uid] = self._compute_pod_key(pod)
        return key

    def pod(self, pod_key: str) -> bytes:
        """Return the first pod with this key."""
        return self._pods[pod_key]

    def node(self, name: str) -> bytes:
        encoded = self._nodes.get(name)
        if encoded is None:
            encoded = self._nodes[name] = self._encode_node(name)
        return encoded

    def _compute_pod_key(self, pod: Pod) -> str:
        is_managed = self._managed_by_spec.get(pod.spec)
        if is_managed is None:
            is_managed = self._managed_by_spec[pod.spec] = self._is_managed(pod.spec)
        if not is_managed:
            return ""
        raw = self._raws[f"Pod/{pod.key}"]
        # The pods of one manifest share the same template object.
        key = (id(raw), pod.namespace, pod.spec)
        fingerprint = self._by_template.get(key)
        if fingerprint is None:
            encoded = extender.pod_object(pod, raw, is_stored=pod.key in self._stored)
            fingerprint = self._by_template[key] = extender.pod_fingerprint(encoded)
            self._pods.setdefault(fingerprint, encoded)
        return fingerprint

    def _encode_node(self, name: str) -> bytes:
        template = self._templates.get(name)
        if template is None:
            return extender.node_object(self._raws[f"Node/{name}"])
        return extender.template_object(template.node, self._raws.get(f"Node/{template.origin}"))
