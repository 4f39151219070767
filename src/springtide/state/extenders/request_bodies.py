"""Encodes pods and nodes for extender requests, each once.

Nodes and templates are keyed by their ledger names. Pods are keyed by *appearance*, everything that
an extender sees of them, and one pod represents all with the same key.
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
        concerns: Callable[[PodSpec], bool],
    ) -> None:
        """`raws` are the original objects and `stored` the keys of existing pods.

        `concerns` returns whether any extender manages a pod.
        """
        self._raws = raws
        self._stored = stored
        self._templates = {template.node.name: template for template in templates}
        self._concerns = concerns
        self._concerned: dict[PodSpec, bool] = {}
        self._appearances: dict[str, str] = {}
        self._by_template: dict[tuple[int, str, PodSpec], str] = {}
        self._pods: dict[str, bytes] = {}
        self._nodes: dict[str, bytes] = {}

    def appearance(self, pod: Pod) -> str:
        """Return the pod's key, or an empty string if no extender manages it."""
        found = self._appearances.get(pod.uid)
        if found is None:
            found = self._appearances[pod.uid] = self._appearance(pod)
        return found

    def pod(self, appearance: str) -> bytes:
        """Return the first pod with this key."""
        return self._pods[appearance]

    def node(self, name: str) -> bytes:
        encoded = self._nodes.get(name)
        if encoded is None:
            encoded = self._nodes[name] = self._encoded(name)
        return encoded

    def _appearance(self, pod: Pod) -> str:
        concerned = self._concerned.get(pod.spec)
        if concerned is None:
            concerned = self._concerned[pod.spec] = self._concerns(pod.spec)
        if not concerned:
            return ""
        raw = self._raws[f"Pod/{pod.key}"]
        # The pods of one manifest share the same template object.
        key = (id(raw), pod.namespace, pod.spec)
        known = self._by_template.get(key)
        if known is None:
            encoded = extender.pod_object(pod, raw, is_stored=pod.key in self._stored)
            known = self._by_template[key] = extender.pod_fingerprint(encoded)
            self._pods.setdefault(known, encoded)
        return known

    def _encoded(self, name: str) -> bytes:
        template = self._templates.get(name)
        if template is None:
            return extender.node_object(self._raws[f"Node/{name}"])
        return extender.template_object(template.node, self._raws.get(f"Node/{template.origin}"))
