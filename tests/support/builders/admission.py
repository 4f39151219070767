"""Pods with the objects that govern them, and what Kubernetes 1.37 does with each."""

import json
from typing import Any, NamedTuple

Json = dict[str, Any]

GPU = "nvidia.com/gpu"
HUGE = "hugepages-2Mi"
ENFORCE = "pod-security.kubernetes.io/enforce"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


class AdmissionCase(NamedTuple):
    """`denial` is part of the reason; it is empty if the pod is admitted."""

    denial: str
    spec: Json
    objects: tuple[Json, ...] = ()
    labels: Json | None = None
    annotations: Json | None = None


def api_object(version: str, kind: str, name: str, **fields: Any) -> Json:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def container(requests=None, limits=None, name="main", **fields) -> Json:
    resources = {"requests": requests or {}, "limits": limits or {}}
    return {"name": name, "image": "app", "resources": resources, **fields}


def spec(*containers: Json, **fields: Any) -> Json:
    return {"containers": list(containers) or [container()], **fields}


def sized(requests=None, limits=None, **fields: Any) -> Json:
    return spec(container(requests, limits), **fields)


def limit_range(type_="Container", **bounds: Json) -> Json:
    return api_object("v1", "LimitRange", "caps", spec={"limits": [{"type": type_, **bounds}]})


def quota(hard: Json, **fields: Any) -> Json:
    return api_object("v1", "ResourceQuota", "team", spec={"hard": hard, **fields})


CLASSES = (
    api_object("scheduling.k8s.io/v1", "PriorityClass", "urgent", value=7),
    api_object(
        "node.k8s.io/v1",
        "RuntimeClass",
        "sandbox",
        handler="sandbox",
        overhead={"podFixed": {"cpu": "250m"}},
        scheduling={"nodeSelector": {"runtime": "sandbox"}},
    ),
)


def _secured(context=None, pod_context=None, **fields: Any) -> Json:
    """Return a spec that passes the restricted level, unless the arguments change that."""
    container_context = {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        **(context or {}),
    }
    pod_defaults = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
    return spec(
        container(securityContext=container_context),
        securityContext=pod_defaults | (pod_context or {}),
        **fields,
    )


def _level(level: str, denial: str, pod: Json, version: str = "latest") -> AdmissionCase:
    return AdmissionCase(denial, pod, (), {ENFORCE: level, f"{ENFORCE}-version": version})


def _context(**context: Any) -> Json:
    return spec(container(securityContext=context))


def _ports(*ports: Json, **fields: Any) -> Json:
    return spec(container(ports=list(ports)), **fields)


def _node_terms(*terms: Json) -> Json:
    return spec(affinity={"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": list(terms)}}})


def _expression(operator: str, *values: str) -> Json:
    return {"matchExpressions": [{"key": "size", "operator": operator, "values": list(values)}]}


def _preferred(weight: int, term: Json) -> Json:
    return spec(affinity={"nodeAffinity": {PREFERRED: [{"weight": weight, "preference": term}]}})


def _spread(*changes: Json) -> Json:
    valid = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}
    return spec(topologySpreadConstraints=[valid | change for change in changes])


_Case = AdmissionCase
_CPU = {"cpu": "1"}
_PROBE = spec(container(livenessProbe={"tcpSocket": {"port": 80, "host": "example.org"}}))
_SYSCTL = spec(securityContext={"sysctls": [{"name": "net.ipv4.tcp_rmem", "value": "1"}]})
_CLAIM = {"name": "gpu", "resourceClaimTemplateName": "gpu"}
_CLAIMING = container() | {"resources": {"claims": [{"name": "gpu"}]}}
_NFS = [{"name": "v", "nfs": {"server": "nas", "path": "/"}}]

CASES = {
    "plain": _Case("", spec()),
    "gpu-limit-only": _Case("", sized(None, {GPU: 1})),
    "gpu-without-limit": _Case("needs a limit", sized({GPU: 1})),
    "gpu-fraction": _Case("not a whole number", sized(None, {GPU: "0.5"})),
    "gpu-unequal": _Case("differs from the limit", sized({GPU: 1}, {GPU: 2})),
    "request-above-limit": _Case("above the limit", sized({"cpu": 2}, _CPU)),
    "negative": _Case("negative", sized({"cpu": "-1"})),
    "unqualified-resource": _Case("not a resource", sized(None, {"gpu": 1})),
    "init-container": _Case(
        "initContainers[0]", spec(initContainers=[container({GPU: 1}, name="i")])
    ),
    "huge-pages": _Case("", sized(_CPU, {HUGE: "4Mi"})),
    "huge-pages-alone": _Case("require cpu or memory", sized(None, {HUGE: "4Mi"})),
    "huge-pages-fraction": _Case("number of pages", sized(_CPU, {HUGE: "3Mi"})),
    "pod-level": _Case("", sized(_CPU, resources={"limits": {"cpu": 2, "memory": "1Gi"}})),
    "pod-level-request": _Case("", sized(None, _CPU, resources={"requests": {"memory": "1Gi"}})),
    "pod-level-gpu": _Case("a pod can set only", spec(resources={"limits": {GPU: 1}})),
    "pod-level-too-small": _Case("total of 2", sized({"cpu": 2}, resources={"requests": _CPU})),
    "pod-level-limit": _Case(
        "pod's limit", sized(_CPU, {"cpu": 3}, resources={"limits": {"cpu": 2}})
    ),
    "claim": _Case("", spec(_CLAIMING, resourceClaims=[_CLAIM])),
    "claim-undeclared": _Case("not in spec.resourceClaims", spec(_CLAIMING)),
    "claim-without-source": _Case("exactly one", spec(resourceClaims=[{"name": "gpu"}])),
    "container-twice": _Case("used twice", spec(initContainers=[container()])),
    "container-name": _Case("not a valid name", spec(container(name="My_App"))),
    "mount": _Case(
        "not in spec.volumes", spec(container(volumeMounts=[{"name": "v", "mountPath": "/v"}]))
    ),
    "number-in-env": _Case("in quotes", spec(container(env=[{"name": "PORT", "value": 80}]))),
    "toleration-value": _Case(
        "takes no value", spec(tolerations=[{"key": "a", "operator": "Exists", "value": "b"}])
    ),
    "toleration-key": _Case("without a key", spec(tolerations=[{"effect": "NoSchedule"}])),
    "toleration-effect": _Case(
        "tolerations[0].effect", spec(tolerations=[{"key": "a", "effect": "Never"}])
    ),
    "toleration-seconds": _Case(
        "NoExecute", spec(tolerations=[{"key": "a", "tolerationSeconds": 1}])
    ),
    "toleration-gt": _Case(
        "not supported", spec(tolerations=[{"key": "a", "operator": "Gt", "value": "1"}])
    ),
    "selector-value": _Case("nodeSelector", spec(nodeSelector={"model": "A100 80GB"})),
    "affinity-no-term": _Case("no term", _node_terms()),
    "affinity-empty-term": _Case("", _node_terms({})),
    "affinity-no-value": _Case("values", _node_terms(_expression("In"))),
    "affinity-gt-text": _Case("", _node_terms(_expression("Gt", "large"))),
    "affinity-weight": _Case("1 to 100", _preferred(0, _expression("Exists"))),
    "affinity-preferred": _Case("not valid with 1", _preferred(1, _expression("Exists", "a"))),
    "spread-twice": _Case("used twice", _spread({}, {})),
    "spread-hard-and-soft": _Case("", _spread({}, {"whenUnsatisfiable": "DoNotSchedule"})),
    "spread-min-domains": _Case("minDomains", _spread({"minDomains": 2})),
    "spread-label-keys": _Case("needs a labelSelector", _spread({"matchLabelKeys": ["app"]})),
    "port-range": _Case("65535", _ports({"containerPort": 70000})),
    "port-name": _Case("at most 15", _ports({"containerPort": 80, "name": "prometheus-metrics"})),
    "port-protocol": _Case("not supported", _ports({"containerPort": 80, "protocol": "tcp"})),
    "port-twice": _Case(
        "used twice", _ports(*({"containerPort": n, "hostPort": 80} for n in (1, 2)))
    ),
    "port-host-network": _Case(
        "must equal", _ports({"containerPort": 1, "hostPort": 2}, hostNetwork=True)
    ),
    "range-defaults": _Case("", spec(), (limit_range(max={"cpu": 2}, min={"memory": "1Mi"}),)),
    "range-defaults-pod-level": _Case(
        "", spec(resources={"limits": {"cpu": 4}}), (limit_range(default=_CPU),)
    ),
    "range-default-below-request": _Case(
        "defaults of a LimitRange", sized({"cpu": 2}), (limit_range(default=_CPU),)
    ),
    "range-gpu-limit": _Case("", sized({GPU: 1}), (limit_range(default={GPU: 1}),)),
    "range-max": _Case("maximum of 1 cpu", sized(None, {"cpu": 2}), (limit_range(max=_CPU),)),
    "range-min": _Case("minimum of 1 cpu", sized({"cpu": "1m"}), (limit_range(min=_CPU),)),
    "range-ratio": _Case(
        "2 times", sized(_CPU, {"cpu": 3}), (limit_range(maxLimitRequestRatio={"cpu": 2}),)
    ),
    "range-ratio-met": _Case(
        "", sized(_CPU, {"cpu": 2}), (limit_range(maxLimitRequestRatio={"cpu": 2}),)
    ),
    "range-pod-no-limit": _Case("there is no limit", spec(), (limit_range("Pod", max=_CPU),)),
    "range-pod-sum": _Case(
        "the limit is 2",
        spec(container(None, _CPU), container(None, _CPU, "b")),
        (limit_range("Pod", max=_CPU),),
    ),
    "quota-limit": _Case("requires limits.cpu", sized(_CPU), (quota({"limits.cpu": 9}),)),
    "quota-request": _Case("requires memory", sized(_CPU), (quota({"memory": "9Gi"}),)),
    "quota-init": _Case(
        "container i ", sized(_CPU, initContainers=[container(name="i")]), (quota({"cpu": 9}),)
    ),
    "quota-gpu": _Case("", spec(), (quota({f"requests.{GPU}": 1}),)),
    "quota-defaults": _Case("", spec(), (quota({"limits.cpu": 9}), limit_range(default=_CPU))),
    "quota-defaults-exceed": _Case(
        "exceeded quota", spec(), (quota({"cpu": "1m"}), limit_range(default=_CPU))
    ),
    "quota-pod-level": _Case("", spec(resources={"requests": _CPU}), (quota({"cpu": 9}),)),
    "quota-other-scope": _Case("", spec(), (quota({"cpu": 9}, scopes=["Terminating"]),)),
    "priority": _Case("", spec(priorityClassName="urgent")),
    "priority-missing": _Case(
        "PriorityClass other does not exist", spec(priorityClassName="other")
    ),
    "priority-value": _Case("spec.priority", spec(priority=5)),
    "priority-policy": _Case("spec.preemptionPolicy", spec(preemptionPolicy="Never")),
    "runtime": _Case("", spec(runtimeClassName="sandbox")),
    "runtime-missing": _Case("RuntimeClass other does not exist", spec(runtimeClassName="other")),
    "runtime-conflict": _Case(
        "selects 'sandbox'", spec(runtimeClassName="sandbox", nodeSelector={"runtime": "b"})
    ),
    "overhead": _Case("spec.overhead", spec(overhead=_CPU)),
    "account-missing": _Case(
        "ServiceAccount other does not exist", spec(serviceAccountName="other")
    ),
    "privileged": _level("privileged", "", _context(privileged=True)),
    "baseline": _level("baseline", "", spec(volumes=_NFS)),
    "baseline-privileged": _level(
        "baseline", "securityContext.privileged", _context(privileged=True)
    ),
    "baseline-ipc": _level("baseline", "spec.hostIPC", spec(hostIPC=True)),
    "baseline-capability": _level(
        "baseline", "IPC_LOCK", _context(capabilities={"add": ["IPC_LOCK"]})
    ),
    "baseline-host-path": _level(
        "baseline", "hostPath", spec(volumes=[{"name": "v", "hostPath": {"path": "/"}}])
    ),
    "baseline-host-port": _level(
        "baseline", "hostPort", _ports({"containerPort": 1, "hostPort": 1})
    ),
    "baseline-seccomp": _level(
        "baseline", "Unconfined", _context(seccompProfile={"type": "Unconfined"})
    ),
    "baseline-app-armor": _level(
        "baseline", "Unconfined", _context(appArmorProfile={"type": "Unconfined"})
    ),
    "baseline-selinux": _level("baseline", "spc_t", _context(seLinuxOptions={"type": "spc_t"})),
    "baseline-probe": _level("baseline", "tcpSocket.host", _PROBE),
    "baseline-probe-old": _level("baseline", "", _PROBE, "v1.33"),
    "baseline-sysctl": _level("baseline", "", _SYSCTL),
    "baseline-sysctl-old": _level("baseline", "tcp_rmem", _SYSCTL, "v1.31"),
    "restricted": _level("restricted", "", _secured()),
    "restricted-plain": _level("restricted", "runAsNonRoot to true", spec()),
    "restricted-root": _level("restricted", "runAsUser", _secured({"runAsUser": 0})),
    "restricted-root-old": _level("restricted", "", _secured({"runAsUser": 0}), "v1.22"),
    "restricted-user-namespace": _level(
        "restricted", "", _secured({"runAsUser": 0}, hostUsers=False)
    ),
    "restricted-override": _level("restricted", "runAsNonRoot", _secured({"runAsNonRoot": False})),
    "restricted-seccomp": _level(
        "restricted", "seccompProfile", _secured(None, {"seccompProfile": None})
    ),
    "restricted-capabilities": _level("restricted", "add ALL", _secured({"capabilities": {}})),
    "restricted-volume": _level("restricted", "volumes[0].nfs", _secured(volumes=_NFS)),
}


def workload(kind: str, pod: Json | None = None, name: str = "w", **fields: Any) -> Json:
    """Return a valid workload, unless the arguments change that."""
    labels = {"app": name}
    workload_spec = {} if kind == "Job" else {"selector": {"matchLabels": labels}}
    workload_spec["template"] = {"metadata": {"labels": labels}, "spec": pod or spec()}
    return api_object(
        "batch/v1" if kind == "Job" else "apps/v1", kind, name, spec=workload_spec | fields
    )


WORKLOAD_CASES = {
    "deployment": ("", workload("Deployment")),
    "job": ("", workload("Job", spec(restartPolicy="Never"))),
    "job-policy": ("needs Never or OnFailure", workload("Job")),
    "deployment-policy": ("needs Always", workload("Deployment", spec(restartPolicy="Never"))),
    "deadline": ("activeDeadlineSeconds", workload("Deployment", spec(activeDeadlineSeconds=9))),
    "no-selector": ("missing or empty", workload("Deployment", selector=None)),
    "other-selector": (
        "does not match",
        workload("StatefulSet", selector={"matchLabels": {"a": "b"}}),
    ),
    "name": ("metadata.name", workload("Deployment", name="Chat_Bot")),
    "template": ("needs a limit", workload("Deployment", sized({GPU: 1}))),
}


SELECTOR = "scheduler.alpha.kubernetes.io/node-selector"
DEFAULTS = "scheduler.alpha.kubernetes.io/defaultTolerations"
WHITELIST = "scheduler.alpha.kubernetes.io/tolerationsWhitelist"
SPOT = {"key": "spot", "operator": "Equal", "value": "yes", "effect": "NoSchedule"}
_EVICTIONS = {"operator": "Exists", "effect": "NoExecute"}


def _annotated(denial: str, pod: Json, key: str, value: object) -> AdmissionCase:
    text = value if isinstance(value, str) else json.dumps(value)
    return AdmissionCase(denial, pod, annotations={key: text})


NAMESPACE_CASES = {
    "selector": _annotated("", spec(nodeSelector={"a": "1"}), SELECTOR, "b = 2, a=1"),
    "selector-empty": _annotated("", spec(), SELECTOR, ""),
    "selector-conflict": _annotated("conflicts", spec(nodeSelector={"a": "2"}), SELECTOR, "a=1"),
    "selector-class": _annotated(
        "conflicts", spec(runtimeClassName="sandbox"), SELECTOR, "runtime=x"
    ),
    "selector-invalid": _annotated("is invalid", spec(), SELECTOR, "a!=1"),
    "defaults": _annotated("", spec(), DEFAULTS, [SPOT]),
    "defaults-capitals": _annotated("", spec(), DEFAULTS, [{"Key": "spot", "Operator": "Exists"}]),
    "defaults-invalid": _annotated("is invalid", spec(), DEFAULTS, SPOT),
    "listed": _annotated("", spec(tolerations=[SPOT]), WHITELIST, [SPOT, _EVICTIONS]),
    "list-empty": _annotated("", spec(tolerations=[SPOT]), WHITELIST, []),
    "unlisted": _annotated("of spot", spec(tolerations=[SPOT]), WHITELIST, [_EVICTIONS]),
    "unlisted-operator": _annotated(
        "of spot", spec(tolerations=[SPOT | {"operator": ""}]), WHITELIST, [SPOT, _EVICTIONS]
    ),
    "unlisted-default": _annotated("not-ready", spec(), WHITELIST, [SPOT]),
    "unlisted-seconds": _annotated(
        "not-ready", spec(), WHITELIST, [_EVICTIONS | {"tolerationSeconds": 299}]
    ),
    "unlisted-pressure": _annotated("memory-pressure", sized({"cpu": 1}), WHITELIST, [_EVICTIONS]),
    "unlisted-resource": _annotated(GPU, sized(None, {GPU: 1}), WHITELIST, [_EVICTIONS]),
}
"""With PodNodeSelector, PodTolerationRestriction and ExtendedResourceToleration, as on AKS."""
