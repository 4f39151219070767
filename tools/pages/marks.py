"""The reference of what the servers write on others' objects."""

from springtide.state.marks import CREATED_PODS, LASTING_KEYS, MARKS
from tools.pages.common import code_list, table


def pages():
    removed = [(mark.server, ", ".join(mark.kinds), _name(mark), mark.effect) for mark in MARKS]
    removed += [
        (own.server, "Its own pods, which are deleted", f"Label `{own.label}`", own.effect)
        for own in CREATED_PODS
    ]
    lasting = [
        (item.writer, item.kind, code_list(item.patterns.split()), item.reason)
        for item in LASTING_KEYS
    ]
    blocks = [
        "# Labels, annotations and taints",
        (
            "These are all the labels, annotations and taints that Springtide's components write on "
            "objects that are not their own. `doctor` and `cleanup` call them *marks*."
        ),
        "## Removed with their component",
        (
            "An [uninstall](../guides/upgrade.md#uninstall) removes these. Where users write a key "
            "too, only the value that Springtide has recorded as its own goes."
        ),
        table(("Component", "On", "Mark", "If it is left, it"), removed),
        (
            "† Cluster Autoscaler sets the same taint. It is removed only if, by its status ConfigMap, "
            "Springtide itself scaled the node at that time. Otherwise the cleanup prints the command."
        ),
        "## Kept",
        table(("Component", "On", "Keys", "Why"), lasting),
        (
            "Events, conditions and what the webhook has put into a pod's spec stay too. So does a "
            "`nominatedNodeName`, unless the pod's scheduler was the gang scheduler."
        ),
    ]
    return {"reference/marks.md": blocks}


def _name(mark):
    covers = f", with its share of {code_list(mark.covers)}" if mark.covers else ""
    return f"{mark.field.capitalize()} `{mark.key}`{covers}{' †' * mark.is_shared}"
