"""Finds what the input already has for a workload, so that nothing is printed in its place."""

from msgspec.structs import replace

from springtide.base.selectors import MalformedSelectorError, Selector, compile_selector
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule, lint_warning
from springtide.replicas.apps.manifests.options import (
    DEFAULT_ACCOUNTS,
    Document,
    ManifestOptions,
    container_of,
    resolve_options,
)
from springtide.replicas.apps.manifests.patch import ACCOUNT_FOLDER
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.keda_schema import ScaledObject
from springtide.replicas.wire.workload_schema import (
    AccountManifest,
    HorizontalPodAutoscaler,
    ServiceManifest,
    WorkloadContainer,
    WorkloadManifest,
    WorkloadPodSpec,
)
from springtide.replicas.wire.workloads import (
    Manifest,
    ScalingObjects,
    SourcedObject,
    scaling_objects,
)
from springtide.wire.k8s.pod_affinity import to_selector
from springtide.wire.k8s.schema import LabelSelector, Metadata
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

POD: FieldPath = ("spec", "template", "spec")


class Chart:
    """A workload with the objects that came with it."""

    def __init__(
        self, objects: ScalingObjects, target: SourcedObject[WorkloadManifest], namespace: str
    ) -> None:
        self.objects = objects
        self.target = target
        self.namespace = namespace or target.value.metadata.namespace
        self.kind, self.name = target.value.kind, target.value.metadata.name
        self.pod = target.value.spec.template.spec
        self.labels = target.value.spec.template.metadata.labels

    def with_workload(self, workload: Document) -> Chart:
        (target,) = scaling_objects([SourcedObject(workload, self.target.origin)]).workloads
        return Chart(self.objects, target, self.namespace)

    def manifests(self, kind: str) -> list[Manifest]:
        """Return the namespace's objects of a core kind, as they were written."""
        return [
            manifest
            for manifest in self.objects.manifests
            if (manifest.value["apiVersion"], manifest.value["kind"]) == ("v1", kind)
            and may_share_namespace(manifest.value["metadata"].get("namespace"), self.namespace)
        ]

    def is_near(self, metadata: Metadata) -> bool:
        """Return whether an object is in the workload's namespace."""
        return may_share_namespace(metadata.namespace, self.namespace)

    def may_be_selected(self, selector: LabelSelector | None) -> bool:
        """A selector with a placeholder may match once that is filled in."""
        try:
            return compile_selector(to_selector(selector)).matches(self.labels)
        except MalformedSelectorError:
            return True

    def is_scaled_by(self, autoscaler: HorizontalPodAutoscaler | ScaledObject) -> bool:
        return scales(autoscaler, self.kind, self.name, self.namespace)

    @property
    def autoscalers(
        self,
    ) -> list[SourcedObject[HorizontalPodAutoscaler] | SourcedObject[ScaledObject]]:
        return [
            *(hpa for hpa in self.objects.autoscalers if self.is_scaled_by(hpa.value)),
            *(keda for keda in self.objects.scaled_objects if self.is_scaled_by(keda.value)),
        ]

    @property
    def services(self) -> list[SourcedObject[ServiceManifest]]:
        return [
            service
            for service in self.objects.services
            if self.is_near(service.value.metadata) and self.has_labels(service.value.spec.selector)
        ]

    def has_labels(self, selector: Document) -> bool:
        """Return whether these labels select the pods, at least once they have a member's."""
        labels = {**self.labels, TARGET_LABEL: "1", READY_LABEL: "1"}
        return bool(selector) and selector.items() <= labels.items()

    @property
    def has_budget(self) -> bool:
        """Whether a disruption budget covers the pods, or has the name that ours would."""
        return any(
            budget.value.metadata.name == self.name
            or self.may_be_selected(budget.value.spec.selector)
            for budget in self.objects.budgets
            if self.is_near(budget.value.metadata)
        )

    def find_account(self, name: str) -> AccountManifest | None:
        accounts = (account.value for account in self.objects.accounts)
        return next(
            (a for a in accounts if a.metadata.name == name and self.is_near(a.metadata)), None
        )

    @property
    def own_account(self) -> str:
        """The account that the pods must keep. The default one counts if the input equips it."""
        if self.pod.account not in DEFAULT_ACCOUNTS:
            return self.pod.account
        subjects = (s.name for binding in self.objects.bindings for s in binding.value.subjects)
        return "default" if self.find_account("default") or "default" in subjects else ""

    def turns_token_off(self, account: str) -> bool:
        if self.pod.automount_service_account_token is not None:
            return not self.pod.automount_service_account_token
        found = self.find_account(account)
        return found is not None and not found.automount_service_account_token

    def mounts_token(self, container: str) -> bool:
        """Return whether the container has a mount of its own for the token."""
        member = container_of(self.target.value, container)
        return member is not None and any(
            mount.mount_path.startswith(ACCOUNT_FOLDER) for mount in member.volume_mounts
        )

    def warning(self, rule: LintRule, path: FieldPath, reason: str) -> LintFinding:
        """Return a warning about a field of the workload."""
        return lint_warning(self.target.origin, rule, path, reason)


def fit_options(
    choices: ManifestOptions, settings: ReplicaSettings, chart: Chart
) -> ManifestOptions:
    """Fill in the options from the workload, and leave out the objects that it has."""
    account = choices.service_account or chart.own_account
    options = resolve_options(replace(choices, service_account=account), settings, chart.target)
    account, without = options.service_account, options.without
    if account in DEFAULT_ACCOUNTS or chart.find_account(account):
        # Applying a bare one would erase its IAM role and pull secrets.
        without += ("ServiceAccount",)
    if chart.has_budget:
        # The API server evicts no pod that has two.
        without += ("PodDisruptionBudget",)
    has_mount = chart.mounts_token(options.container)
    lacks_token = not has_mount and (options.mounts_token or chart.turns_token_off(account))
    # With any store, a sidecar's hook asks whether its pod is deleted.
    uses_token = options.uses_token or (options.is_sidecar and not options.is_light)
    scaled = [keda.value for keda in chart.objects.scaled_objects if chart.is_scaled_by(keda.value)]
    return replace(
        options,
        without=without,
        scaled_object=scaled[0].metadata.name if scaled else "",
        mounts_token=uses_token and lacks_token,
    )


def path_of(pod: WorkloadPodSpec, container: WorkloadContainer) -> FieldPath:
    if container in pod.containers:
        return (*POD, "containers", pod.containers.index(container))
    return (*POD, "initContainers", pod.init_containers.index(container))


def scales(
    autoscaler: HorizontalPodAutoscaler | ScaledObject, kind: str, name: str, namespace: str
) -> bool:
    reference = autoscaler.spec.scale_target_ref
    is_near = may_share_namespace(autoscaler.metadata.namespace, namespace)
    return is_near and (reference.kind, reference.name) == (kind, name)


def may_share_namespace(first: str, second: str) -> bool:
    """An object without a namespace gets the one that it is applied to."""
    return not first or not second or first == second


def matcher(selector: LabelSelector | None, origin: Origin) -> Selector:
    try:
        return compile_selector(to_selector(selector))
    except MalformedSelectorError as error:
        raise origin.error(("spec", "selector"), f"{error.reason}; correct it.") from error
