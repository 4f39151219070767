"""The desired state of Kubernetes' own workload kinds, which are decoded by their typed schemas."""

from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.desired import DesiredState, Role
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.parts import plain
from springtide.wire.k8s.workloads import Replicated

_TEMPLATE: Final = "spec.template"
_JOB_ENDED: Final = frozenset({"Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"})
_JOB_NAME_LABELS: Final = ("job-name", "batch.kubernetes.io/job-name")


def builtin_state(read: Replicated, raw: msgspec.Raw | None) -> DesiredState:
    """Return the single role of a workload, or raise MalformedObject; `raw` is its JSON, if kept."""
    template = read.spec.template
    written = msgspec.json.encode(Field(plain(raw))[_TEMPLATE].mapping()) if raw else b""
    role = Role(count=0, template=template, path=_TEMPLATE, raw=msgspec.Raw(written))
    if isinstance(read, schema.Job):
        labels = dict.fromkeys(_JOB_NAME_LABELS, read.metadata.name) | template.metadata.labels
        template = replace(template, metadata=replace(template.metadata, labels=labels))
        role = replace(role, count=_job_size(read), template=template, reported=read.status.active)
        return DesiredState(roles=(role,), is_suspended=read.spec.suspend)
    if isinstance(read, schema.StatefulSet) and read.spec.volume_claim_templates:
        # The controller adds a volume for each claim template.
        claim = schema.Volume(persistent_volume_claim=schema.ClaimSource())
        spec = replace(template.spec, volumes=(*template.spec.volumes, claim))
        template = replace(template, spec=spec)
    count = Field(read.spec.replicas, "spec.replicas").count(1)
    return DesiredState(roles=(replace(role, count=count, template=template),))


def _job_size(job: schema.Job) -> int:
    """Return how many pods of the Job should be active now."""
    if any(each.type in _JOB_ENDED and each.status == "True" for each in job.status.conditions):
        return 0
    parallelism = Field(job.spec.parallelism, "spec.parallelism").count(1)
    if job.spec.completions is None:
        # Without a number of completions, the first success ends the work.
        return 0 if job.status.succeeded else parallelism
    completions = Field(job.spec.completions, "spec.completions").count(1)
    return max(0, min(parallelism, completions - job.status.succeeded))
