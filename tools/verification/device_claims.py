"""Reads from the control plane what has become of the ResourceClaims that pods need.

A pod whose claim a quota refuses is never marked as unschedulable. A dry run of the same request
tells whether the refusal lasts.
"""

from tools.verification.api import ApiError, Client, Object, WatchCache, name_of, new_object, uid_of
from tools.verification.scenario import CLAIM_COUNT, DEVICE_DRIVER, GPU

QUOTA_REFUSAL = "exceeded quota"


def are_released(cache: WatchCache) -> bool:
    """Return whether no claim belongs to, or is reserved for, a pod that is gone."""
    for claim in cache["ResourceClaim"]:
        owners = claim["metadata"].get("ownerReferences", ())
        users = claim.get("status", {}).get("reservedFor", ())
        if any(pod["uid"] not in cache.objects["Pod"] for pod in (*owners, *users)):
            return False
    return True


def are_counted(cache: WatchCache, quota: Object) -> bool:
    """Return whether a quota that counts claims has the number that exist."""
    if CLAIM_COUNT not in quota["spec"]["hard"]:
        return True
    namespace = quota["metadata"]["namespace"]
    count = sum(claim["metadata"]["namespace"] == namespace for claim in cache["ResourceClaim"])
    return quota["status"].get("used", {}).get(CLAIM_COUNT) == str(count)


def refusal(client: Client, cache: WatchCache, pod: Object) -> str | None:
    """Return why a quota refuses the next claim that would be created for a pending pod."""
    claim = _template_claim(cache, pod) or _implicit_claim(pod)
    if claim is None:
        return None
    try:
        client.create(claim, is_dry_run=True)
    except ApiError as error:
        if QUOTA_REFUSAL not in str(error):
            raise
        return str(error)
    return None


def _template_claim(cache: WatchCache, pod: Object) -> Object | None:
    """Return the claim that the controller still has to create. A generated pod has one at most."""
    for claim in cache["ResourceClaim"]:
        owners = claim["metadata"].get("ownerReferences", ())
        if any(owner["uid"] == uid_of(pod) for owner in owners):
            return None
    namespace = pod["metadata"]["namespace"]
    names = [
        item.get("resourceClaimTemplateName") for item in pod["spec"].get("resourceClaims", ())
    ]
    for template in cache["ResourceClaimTemplate"]:
        if template["metadata"]["namespace"] == namespace and name_of(template) in names:
            return _next_claim(pod, template["spec"]["spec"])
    return None


def _implicit_claim(pod: Object) -> Object | None:
    """Return the claim that kube-scheduler was refused for a pod's `nvidia.com/gpu`."""
    conditions = pod["status"].get("conditions", ())
    if not any(QUOTA_REFUSAL in condition.get("message", "") for condition in conditions):
        return None
    limits = [container["resources"].get("limits", {}) for container in pod["spec"]["containers"]]
    devices = {
        "deviceClassName": DEVICE_DRIVER,
        "count": sum(int(item.get(GPU, 0)) for item in limits),
    }
    claim = _next_claim(pod, {"devices": {"requests": [{"name": "gpu", "exactly": devices}]}})
    # With these two, a quota does not charge again what it has charged to the pod.
    owner = {"apiVersion": "v1", "kind": "Pod", "name": name_of(pod), "uid": uid_of(pod)}
    claim["metadata"]["ownerReferences"] = [{**owner, "controller": True}]
    claim["metadata"]["annotations"] = {"resource.kubernetes.io/extended-resource-claim": "true"}
    return claim


def _next_claim(pod: Object, spec: Object) -> Object:
    namespace = pod["metadata"]["namespace"]
    return new_object("ResourceClaim", f"{name_of(pod)}-next", namespace, spec=spec)
