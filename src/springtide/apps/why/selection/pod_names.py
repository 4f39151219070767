"""The pods that a question names. The extender needs this, but not the code that answers it."""

from collections.abc import Iterator

import msgspec

from springtide.base.errors import SpringtideError

DEFAULT_NAMESPACE = "default"
_KINDS = frozenset({"pod", "pods", "po"})


class UnknownNameError(SpringtideError):
    """The input does not show what a name stands for."""


class PodSelection(msgspec.Struct, frozen=True, kw_only=True):
    """Names of pods or jobs, their default namespace, and a label selector."""

    pods: tuple[str, ...] = ()
    namespace: str = ""
    selector: str = ""
    with_pending: bool = False
    """Select all unscheduled pods even if there are manifests."""
    with_crashing: bool = True
    """With those, select the pods that crash while they hold devices."""

    @property
    def namespaces(self) -> frozenset[str]:
        """Return the namespaces in which the pods may be, or none for all."""
        if not self.pods:
            return frozenset(filter(None, [self.namespace]))
        # In `a/b`, `a` is a namespace or a kind.
        named = (name.split("/")[-2] for name in self.pods if "/" in name)
        return frozenset({self.namespace or DEFAULT_NAMESPACE, *named})


def is_pod_kind(word: str) -> bool:
    return word.lower() in _KINDS


def key_of(name: str, namespace: str) -> str:
    """Normalize `[pod/]namespace/name` or `[pod/]name` to `namespace/name`."""
    parts = name.split("/")
    if len(parts) > 1 and is_pod_kind(parts[0]) and (len(parts) > 2 or namespace):  # noqa: PLR2004
        parts = parts[1:]
    if len(parts) == 1:
        return f"{namespace or DEFAULT_NAMESPACE}/{parts[0]}"
    return "/".join(parts)


def candidate_keys(name: str, namespace: str) -> Iterator[str]:
    """Yield the keys that a name can mean: `pod/x` is x in namespace `pod`, or the pod x."""
    yield key_of(name, namespace)
    kind, _, rest = name.partition("/")
    if is_pod_kind(kind) and rest and "/" not in rest:
        yield key_of(rest, namespace)
