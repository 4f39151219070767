"""Takes one template through the API server's admission plugins, in their order."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.taints import NO_SCHEDULE, Toleration
from springtide.model.node_labels import ARCH, GKE_COMPUTE_CLASS, GKE_OS_TAINT, OS
from springtide.model.pod import Pod, PodSpec
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import platforms
from springtide.wire.k8s.admission_input import ABSENT, AdmissionObjects, ManifestTemplate
from springtide.wire.k8s.class_admission import (
    BUILT_IN,
    NEVER,
    ResolvedPriority,
    ResolvedRuntime,
    apply_classes,
    resolve_priority,
)
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.decode_cache import decode_untyped, parse_resources
from springtide.wire.k8s.limit_ranges import LimitRule
from springtide.wire.k8s.pod_admission import field_validation
from springtide.wire.k8s.pod_admission.limit_ranger import (
    LimitRanges,
    apply_limit_defaults,
    limit_range_errors,
)
from springtide.wire.k8s.pod_admission.namespace_policies import NamespacePolicies, PolicyResult
from springtide.wire.k8s.pod_admission.pod_security import pod_security_error, restricted_v2_changes
from springtide.wire.k8s.pod_admission.resource_validation import resource_errors
from springtide.wire.k8s.pod_defaults import apply_request_defaults
from springtide.wire.k8s.spec_validation import FieldProblem, rejected_fields
from springtide.wire.validation import without_nulls

_BUILT_IN_NAMESPACES: Final = frozenset(
    {"default", "kube-system", "kube-public", "kube-node-lease"}
)
_GKE_NAMESPACE_PREFIXES: Final = ("gke-managed-", "gke-gmp-system", "gmp-system")
_AUTOPILOT: Final = (
    "GKE Autopilot changes the requests of new pods and denies some, which cannot be predicted from "
    "the input. Use --server-dry-run."
)


class AdmittedTemplate(msgspec.Struct, frozen=True, kw_only=True):
    """The fields of a template's pods after admission, and why it denies them, if it does.

    `assumed` are the objects taken to exist, as `Kind name`. `unchecked` says what keeps the outcome
    from being known.
    """

    spec: PodSpec
    labels: dict[str, str]
    annotations: dict[str, str]
    priority_class: str = ""
    denial: str = ""
    assumed: tuple[str, ...] = ()
    unchecked: str = ""
    is_from_server: bool = False


def _with_gke_defaults(spec: PodSpec, namespace_labels: Mapping[str, str]) -> PodSpec:
    """Select the namespace's ComputeClass, and tolerate the taints of a selected class, CPU or OS."""
    selector = dict(spec.node_selector)
    default = namespace_labels.get(platforms.DEFAULT_COMPUTE_CLASS)
    if default and GKE_COMPUTE_CLASS not in selector:
        selector[GKE_COMPUTE_CLASS] = default
        spec = replace(spec, node_selector=tuple(sorted(selector.items())))
    requires_arm = selector.get(ARCH) == "arm64" or any(
        (rule.key, rule.operator) == (ARCH, "In") and "arm64" in rule.values
        for term in spec.required_node_terms or ()
        for rule in term.expressions
    )
    tolerated = {
        GKE_COMPUTE_CLASS: selector.get(GKE_COMPUTE_CLASS),
        ARCH: "arm64" if requires_arm else None,
        GKE_OS_TAINT: "windows" if selector.get(OS) == "windows" else None,
    }
    added = (
        Toleration(key=key, operator="Equal", value=value, effect=NO_SCHEDULE)
        for key, value in tolerated.items()
        if value
    )
    return replace(spec, tolerations=tuple(dict.fromkeys((*spec.tolerations, *added))))


def spec_field(template: ManifestTemplate) -> Field:
    return Field(without_nulls(decode_untyped(template.spec_json)), template.spec_path)


class AdmissionPlugins:
    """Stored pods show that their namespace and their classes exist, and what the classes set."""

    def __init__(self, objects: AdmissionObjects, stored_pods: Sequence[Pod]) -> None:
        self.objects = objects
        self._stored_pods = stored_pods
        self._policies = NamespacePolicies(objects, stored_pods)
        self._limit_ranges: dict[str, dict[str, tuple[LimitRule, ...]]] = {}
        for key, rules in sorted(objects.limit_ranges.items()):
            self._limit_ranges.setdefault(key.partition("/")[0], {})[key] = rules

    def limit_ranges(self, namespace: str) -> LimitRanges:
        return self._limit_ranges.get(namespace, {})

    def admit(self, template: ManifestTemplate) -> AdmittedTemplate:
        labels, annotations = dict(template.labels), dict(template.annotations)
        submitted = AdmittedTemplate(spec=template.spec, labels=labels, annotations=annotations)
        try:
            return self._admit(template, submitted)
        except MalformedObjectError as error:
            return replace(submitted, denial=str(error).removesuffix("."))

    def _admit(self, template: ManifestTemplate, submitted: AdmittedTemplate) -> AdmittedTemplate:
        field, namespace = spec_field(template), template.namespace
        ranges = self.limit_ranges(namespace)
        priority_name, priority = self._priority(field["priorityClassName"].text())
        runtime_name = field["runtimeClassName"].text()
        runtime = self._runtime(runtime_name, template.spec)
        references = self._unknown_references(field, namespace, priority, runtime)

        # Pod-level defaults come last, because they add up the defaults of the containers.
        requests, limits = (
            parse_resources(field["resources"][kind].mapping(), field["resources"][kind].path)
            for kind in ("requests", "limits")
        )
        spec = apply_limit_defaults(
            replace(template.spec, requests=requests, limits=limits), ranges
        )
        spec = apply_request_defaults(apply_classes(spec, priority, runtime))
        minor = self.objects.kubernetes_minor

        def errors() -> Iterator[FieldProblem]:
            # 1. A built-in workload is validated when it is created, before any plugin sees a pod.
            if template.path and not template.is_custom and not template.is_stored:
                yield from _within(field, resource_errors(template.spec, minor))
            # 2. The mutating plugins look up what the pod names.
            yield from self._namespace_errors(template)
            for path, kind, name in references:
                if self._is_complete(kind, namespace):
                    yield path, f"{kind} {name} {ABSENT}, or correct the name"
            if priority or (not priority_name and self._is_complete("PriorityClass", namespace)):
                yield from _priority_errors(field, priority or ResolvedPriority(0))
            if runtime or not runtime_name:
                yield from _runtime_errors(field, template.spec, runtime or ResolvedRuntime(()))
            # 3. Validation sees the mutated pod.
            yield from _validation_errors(template, field, spec, minor)
            # 4. The validating plugins.
            yield from _within(field, limit_range_errors(spec, ranges, minor))

        denial = (
            template.error
            or next(map(": ".join, errors()), "")
            or pod_security_error(
                field,
                submitted.annotations,
                namespace,
                self.objects.namespaces.get(namespace, {}),
                is_openshift=platforms.OPENSHIFT in self.objects.platforms,
            )
        )
        unchecked = ""
        if not denial:
            spec, denial, unchecked = self._admit_on_platform(template, field, spec, priority_name)
        if runtime_name and runtime is None and not denial:
            unchecked = (
                f"RuntimeClass {runtime_name} is not in the input. It may be missing, add overhead "
                "or restrict the nodes. Add the output of `kubectl get runtimeclasses -o json`."
            )
        return replace(
            submitted,
            spec=spec,
            priority_class=priority_name,
            denial=denial,
            unchecked=unchecked,
            assumed=tuple(
                f"{kind} {name}" for _, kind, name in references if kind != "RuntimeClass"
            ),
        )

    def constraint_changes(self, template: ManifestTemplate) -> str:
        """Return what a pod must change to need no more than OpenShift grants to everyone."""
        if platforms.OPENSHIFT not in self.objects.platforms:
            return ""
        ranges = self.objects.namespace_annotations.get(template.namespace, {})
        return restricted_v2_changes(spec_field(template), dict(template.annotations), ranges)

    def _admit_on_platform(
        self, template: ManifestTemplate, field: Field, spec: PodSpec, priority_class: str
    ) -> PolicyResult:
        """Apply what is off by default in Kubernetes, or specific to a platform."""
        namespace = template.namespace
        spec, denial, unchecked = self._policies.apply(namespace, field, spec)
        if platforms.GKE in self.objects.platforms:
            spec = _with_gke_defaults(spec, self.objects.namespaces.get(namespace, {}))
        if not denial and self._lacks_critical_quota(namespace, priority_class):
            rule = (
                f"GKE admits pods of PriorityClass {priority_class} only if namespace {namespace} "
                "has a ResourceQuota scoped to that class"
            )
            if self._is_complete("ResourceQuota", namespace):
                denial = (
                    f"{field['priorityClassName'].path}: {rule}; create one, or use another class"
                )
            else:
                unchecked = f"{rule}. Add the output of `kubectl get resourcequotas -A -o json`."
        if platforms.AUTOPILOT in self.objects.platforms:
            unchecked = _AUTOPILOT
        if changes := self.constraint_changes(template):
            unchecked = (
                "OpenShift may deny it, unless its ServiceAccount can use a security context "
                f"constraint other than restricted-v2. Check with --server-dry-run, or {changes}."
            )
        return PolicyResult(spec, denial, "" if denial else unchecked)

    def _lacks_critical_quota(self, namespace: str, name: str) -> bool:
        if name not in BUILT_IN or platforms.GKE not in self.objects.platforms:
            return False
        if namespace == "kube-system" or namespace.startswith(_GKE_NAMESPACE_PREFIXES):
            return False
        if not self._is_complete("ResourceQuota", namespace) and any(
            pod.priority_class == name and pod.namespace == namespace for pod in self._stored_pods
        ):
            return False
        return not any(
            scope.operator in (("In",) if name in scope.values else ("NotIn", "Exists"))
            for owner, scope in self.objects.quota_scopes
            if owner == namespace and scope.scope_name == "PriorityClass"
        )

    def _unknown_references(
        self,
        spec: Field,
        namespace: str,
        priority: ResolvedPriority | None,
        runtime: ResolvedRuntime | None,
    ) -> list[tuple[str, str, str]]:
        """Return the path, kind and name of each named object that the input does not show."""
        account = spec[
            "serviceAccountName" if spec["serviceAccountName"].value else "serviceAccount"
        ]
        has_account = (
            account.text() == "default"
            or f"{namespace}/{account.text()}" in self.objects.service_accounts
        )
        return [
            (field.path, kind, field.text())
            for field, kind, is_known in (
                (account, "ServiceAccount", has_account),
                (spec["priorityClassName"], "PriorityClass", priority is not None),
                (spec["runtimeClassName"], "RuntimeClass", runtime is not None),
            )
            if field.text() and not is_known
        ]

    def _is_complete(self, kind: str, namespace: str) -> bool:
        return not self.objects.complete_kinds.isdisjoint({kind, f"{kind}/{namespace}"})

    def _namespace_errors(self, template: ManifestTemplate) -> Iterator[FieldProblem]:
        name = template.namespace
        if name in self.objects.terminating_namespaces:
            yield "metadata.namespace", f"namespace {name} is being deleted; use another"
        elif not field_validation.is_dns_label(name):
            yield "metadata.namespace", "use at most 63 lower-case letters, digits and dashes"
        elif (
            "Namespace" in self.objects.complete_kinds
            and self.objects.namespaces
            and name not in self.objects.namespaces
            and not template.is_stored
            and name not in self._namespaces_in_use
        ):
            yield "metadata.namespace", f"namespace {name} {ABSENT}"

    def _priority(self, name: str) -> tuple[str, ResolvedPriority | None]:
        name, priority = resolve_priority(name, self.objects.priorities)
        if name and priority is None and "PriorityClass" not in self.objects.complete_kinds:
            priority = self._priorities_in_use.get(name)
        return name, priority

    def _runtime(self, name: str, spec: PodSpec) -> ResolvedRuntime | None:
        if name in self.objects.runtimes or "RuntimeClass" in self.objects.complete_kinds:
            return self.objects.runtimes.get(name)
        # The class selects at most what all of its pods do, which is enough if this pod does too.
        inferred = self._runtimes_in_use.get(name)
        return (
            inferred
            if inferred and set(inferred.node_selector) <= set(spec.node_selector)
            else None
        )

    @cached_property
    def _namespaces_in_use(self) -> frozenset[str]:
        return _BUILT_IN_NAMESPACES.union(pod.namespace for pod in self._stored_pods)

    @cached_property
    def _priorities_in_use(self) -> dict[str, ResolvedPriority]:
        specs = {pod.priority_class: pod.spec for pod in self._stored_pods}
        return {name: ResolvedPriority(s.priority, s.may_preempt) for name, s in specs.items()}

    @cached_property
    def _runtimes_in_use(self) -> dict[str, ResolvedRuntime]:
        runtimes: dict[str, ResolvedRuntime] = {}
        for spec, name in self.objects.runtime_users.items():
            common = runtimes.get(name, spec).node_selector
            selector = tuple(pair for pair in common if pair in spec.node_selector)
            runtimes[name] = ResolvedRuntime(spec.overhead, selector)
        return runtimes


def _within(spec: Field, errors: Iterable[FieldProblem]) -> Iterator[FieldProblem]:
    return ((f"{spec.path}.{path}", message) for path, message in errors)


def _validation_errors(
    template: ManifestTemplate, field: Field, spec: PodSpec, kubernetes_minor: int
) -> Iterator[FieldProblem]:
    for path, message in _within(field, resource_errors(spec, kubernetes_minor)):
        is_defaulted = not any(resource_errors(template.spec, kubernetes_minor))
        yield path, f"with the defaults of a LimitRange, {message}" if is_defaulted else message
    # The API server has validated the other fields of a stored workload, unless it is custom.
    if template.is_stored and not template.is_custom:
        return
    yield from _within(field, rejected_fields(spec))
    yield from field_validation.scheduling_errors(field)
    if not template.is_custom:
        labels_path = f"{template.path}.metadata.labels".lstrip(".")
        yield from field_validation.label_errors(template.labels, labels_path)
        yield from field_validation.completeness_errors(field, (c.name for c in template.claims))


def _priority_errors(spec: Field, priority: ResolvedPriority) -> Iterator[FieldProblem]:
    policy = "PreemptLowerPriority" if priority.may_preempt else NEVER
    for field, value in ((spec["priority"], priority.value), (spec["preemptionPolicy"], policy)):
        if field.value not in (None, value):
            remedy = "remove it, and name a PriorityClass that has this value"
            yield field.path, f"{field.value} differs from its class's {value}; {remedy}"


def _runtime_errors(
    field: Field, spec: PodSpec, runtime: ResolvedRuntime
) -> Iterator[FieldProblem]:
    own, expected = ({n: q.milli() for n, q in r} for r in (spec.overhead, runtime.overhead))
    if own and own != expected:
        yield field["overhead"].path, "only a RuntimeClass may set the overhead; remove it"
    selector = dict(spec.node_selector)
    for key, value in runtime.node_selector:
        if selector.get(key, value) != value:
            message = f"the RuntimeClass selects {value!r}; remove this entry, or use another class"
            yield field["nodeSelector"][f'["{key}"]'].path, message
