"""kube-scheduler's filters, as far as a placeholder can meet them."""

HOSTNAME = "kubernetes.io/hostname"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def fits(pod, node, placed):
    """`placed` pairs the other pods with their nodes."""
    spec, labels = pod["spec"], node["metadata"]["labels"]
    return (
        spec.get("nodeSelector", {}).items() <= labels.items()
        and _has_affinity(spec, node)
        and all(_tolerates(spec, taint) for taint in node["spec"].get("taints", ()))
        and not any(_conflict(pod, node, other, its_node) for other, its_node in placed)
    )


def _has_affinity(spec, node):
    required = spec.get("affinity", {}).get("nodeAffinity", {}).get(REQUIRED)
    return not required or any(
        _match(term.get("matchExpressions", ()), node["metadata"]["labels"])
        and _match(term.get("matchFields", ()), {"metadata.name": node["metadata"]["name"]})
        for term in required["nodeSelectorTerms"]
    )


def _tolerates(spec, taint):
    return taint["effect"] == "PreferNoSchedule" or any(
        item.get("key") in {None, taint["key"]}
        and item.get("effect") in {None, taint["effect"]}
        and (item.get("operator") == "Exists" or item.get("value") == taint.get("value"))
        for item in spec.get("tolerations", ())
    )


def _conflict(pod, node, other, its_node):
    shared_labels = dict(
        node["metadata"]["labels"].items() & its_node["metadata"]["labels"].items()
    )
    return _repels(pod, other, shared_labels) or _repels(other, pod, shared_labels)


def _repels(pod, other, topology_keys):
    labels = other["metadata"]["labels"]
    for term in pod["spec"].get("affinity", {}).get("podAntiAffinity", {}).get(REQUIRED, ()):
        if term["topologyKey"] not in topology_keys:
            continue
        selector = term["labelSelector"]
        has_labels = selector.get("matchLabels", {}).items() <= labels.items()
        if has_labels and _match(selector.get("matchExpressions", ()), labels):
            return True
    return False


def _match(expressions, labels):
    for expression in expressions:
        exists = expression["key"] in labels
        is_in = labels.get(expression["key"]) in expression.get("values", ())
        results = {"In": is_in, "NotIn": not is_in, "Exists": exists, "DoesNotExist": not exists}
        if not results[expression["operator"]]:
            return False
    return True
