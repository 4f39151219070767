"""Refuses a `--namespace` about which a report could only say that all is well."""

from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.options import did_you_mean
from springtide.cli.output.stderr import write_error
from springtide.wire.documents import DecodedInput


def require_namespace(decoded: DecodedInput, namespace: str, *, may_be_empty: bool = False) -> None:
    """Raise `CommandError` unless the input has this namespace, or something in it.

    If it `may_be_empty`, an input that lists no namespaces only gets a warning.
    """
    # Every cluster has `default`.
    if namespace in {"", "default"} or namespace in decoded.namespaces:
        return
    # A user who may not list the namespaces cannot be told that one is missing.
    if decoded.is_live and "Namespace" not in decoded.listed_kinds:
        return
    used = _used_namespaces(decoded)
    if namespace in used:
        return
    if decoded.is_live:
        problem = f"The cluster has no namespace {namespace}."
        remedy = " 'kubectl get namespaces' lists them."
    else:
        problem = f"The input has nothing in namespace {namespace}."
        remedy = " If it exists and is empty, add 'kubectl get namespaces -o json' to the input."
    suggestion = did_you_mean(namespace, sorted(used.union(decoded.namespaces)))
    lists_namespaces = bool(decoded.namespaces) or "Namespace" in decoded.listed_kinds
    if may_be_empty and not lists_namespaces:
        write_error(f"Warning: {problem}{suggestion}")
        return
    raise CommandError(problem + (suggestion or remedy), USAGE)


def has_new_pods(decoded: DecodedInput) -> bool:
    """Return whether there are manifests to check. They get their verdict in any namespace."""
    return any(not template.is_stored for template in decoded.admission.templates.values())


def _used_namespaces(decoded: DecodedInput) -> set[str]:
    """Return the namespaces of all objects, also of manifests and of malformed ones."""
    used = {pod.namespace for pod in (*decoded.pods, *decoded.manifests)}
    used.update(key.namespace for key in decoded.workloads)
    names = [*decoded.sources, *(problem.object for problem in decoded.problems)]
    names += (item.name for item in decoded.custom_objects)
    if decoded.kueue is not None:
        used.update(workload.namespace for workload in decoded.kueue.workloads)
        used.update(namespace for namespace, _ in decoded.kueue.local_queues)
    for name in names:
        # The name of a namespaced object is `Kind/namespace/name`.
        used.update(name.split("/")[1:-1])
    return used - {""}
