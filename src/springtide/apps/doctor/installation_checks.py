"""Checks of versions, Deployments, certificates and competing controllers."""

import re
import ssl
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Final

from springtide.apps.doctor.pod_checks import failure_of
from springtide.apps.doctor.report import Finding
from springtide.base.formatting import join_truncated
from springtide.model.accelerators import evident_resource
from springtide.model.own_pods import component_of, is_own
from springtide.model.pod import Pod
from springtide.wire import volcano
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.installation import ClientConfig, Deployment

SUPPORTED_MINORS: Final = range(30, 39)
EXPIRY_WARNING_S: Final = 30 * 86_400
_VERSION: Final = re.compile(r"(?:^|:)v1\.(\d{1,3})\.\d+")
_AUTOSCALER_IMAGE: Final = re.compile(r"(^|/)(cluster-autoscaler|karpenter)(?![-\w])")
_VOLCANO_IMAGE: Final = re.compile(r"(?:^|/)vc-scheduler:v?(\d{1,3})\.(\d{1,3})")
_NO_ELECTION: Final = re.compile(r"--(no-leader-elect|leader-elect[= ]false|dry-run(?![= ]false))")
_LEASE_FLAGS: Final = {"autoscaler": "leader-elect-resource-name", "gang": "scheduler-name"}
_PASSIVE_FLAGS: Final = re.compile(
    r"--cloud-provider[= ](karpenter|placeholder)|--dry-run(?![= ]false)"
)


def check_versions(version: str, installed: Sequence[Deployment]) -> Iterator[Finding]:
    cluster = _VERSION.search(version)
    if cluster is None or int(cluster[1]) not in SUPPORTED_MINORS:
        remedy = f"Use Kubernetes 1.{SUPPORTED_MINORS[0]} to 1.{SUPPORTED_MINORS[-1]}."
        yield Finding("versions", "cluster", f"Kubernetes {version} is not supported.", remedy)
    for deployment in installed:
        for container in deployment.containers:
            scheduler = (
                _VERSION.search(container.image) if container.name == "kube-scheduler" else None
            )
            # Kubernetes' skew policy allows a scheduler to be one minor version older.
            if cluster and scheduler and int(cluster[1]) - int(scheduler[1]) not in (0, 1):
                message = f"kube-scheduler 1.{scheduler[1]} does not support Kubernetes {version}."
                remedy = f"Set its image tag to {cluster[0]}."
                yield Finding("versions", deployment.label, message, remedy)


def check_availability(installed: Sequence[Deployment], pods: Sequence[Pod]) -> Iterator[Finding]:
    for deployment in installed:
        status = deployment.status
        if not status.available_replicas:
            message = "No replica is available."
        elif any(item.reason == "ProgressDeadlineExceeded" for item in status.conditions):
            counts = f"{status.available_replicas} of {deployment.spec.replicas}"
            message = f"Its rollout is stuck, with {counts} replicas available."
        else:
            continue
        remedy = "Read the events and logs of its pods, and their /readyz?verbose."
        if failure := failure_of(deployment, pods):
            message += f" {failure}"
            remedy = _remedy(failure)
        yield Finding("availability", deployment.label, message, remedy)
    extenders = [deployment.label for deployment in installed if deployment.component == "extender"]
    for label in extenders[1:]:
        message = f"{extenders[0]} also schedules devices, so both may allocate the same card."
        remedy = "Keep one: with HAMi's chart, set extender.enabled=false in Springtide's."
        yield Finding("configuration", label, message, remedy)


def _remedy(failure: str) -> str:
    if "quota" in failure and "PriorityClass" in failure:
        return "Install the chart in kube-system, or change common.priorityClassName."
    if "ImagePull" in failure or "ErrImage" in failure:
        return "Push that image, or correct image, global.imageRegistry or common.imagePullSecrets."
    return "Correct that. The events and logs of its pods have more."


def placement_notes(decoded: DecodedInput) -> Iterator[str]:
    """Name our servers on accelerator nodes, if the cluster has other nodes."""
    own = [pod for pod in decoded.pods if is_own(pod.labels) and component_of(pod.labels)]
    costly = {node.name for node in decoded.nodes if own and evident_resource(node)}
    misplaced = [
        f"{pod.name} on {pod.node_name}"
        for pod in own
        if pod.node_name in costly and not pod.is_finished
    ]
    if misplaced and len(costly) < len(decoded.nodes):
        yield (
            "Springtide's own pods can keep nodes with accelerators from being removed: "
            f"{join_truncated(misplaced)}. Set common.nodeSelector to other nodes."
        )


def check_volcano(deployments: Sequence[Deployment]) -> Iterator[Finding]:
    """Check the version of a Volcano scheduler that has the gang scheduler as its sidecar."""
    minimum = tuple(map(int, volcano.VERSION_MIN.split(".")))
    for deployment in deployments:
        images = (_VOLCANO_IMAGE.search(container.image) for container in deployment.containers)
        for image in filter(None, images):
            if "gang volcano" in deployment.arguments and (int(image[1]), int(image[2])) < minimum:
                message = f"Volcano {image[1]}.{image[2]} binds NPU pods without their chips."
                remedy = (
                    f"Upgrade it to {volcano.VERSION_MIN} or newer, or use springtide gang run."
                )
                yield Finding("versions", deployment.label, message, remedy)


def lease_of(deployment: Deployment, decoded: DecodedInput) -> str:
    """Return the name of the Lease that a component must hold, or '' if none is known."""
    if _NO_ELECTION.search(deployment.arguments):
        return ""
    if flag := _LEASE_FLAGS.get(deployment.component):
        named = re.search(rf"--{flag}[= ](\S+)", deployment.arguments)
        return named[1] if named else f"springtide-{deployment.component}"
    if deployment.component == "extender" and decoded.scheduler and decoded.has_own_extender:
        election = decoded.scheduler.configuration.leader_election
        is_local = election.resource_namespace == deployment.metadata.namespace
        return election.resource_name if election.leader_elect and is_local else ""
    return ""


def check_certificate(label: str, client: ClientConfig, now_s: float) -> Iterator[Finding]:
    """Check the CA bundle. The serving certificate is in a Secret, which is never read."""
    if client.service is None or client.insecure:
        return
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(cadata=client.ca_bundle.decode("ascii", "ignore"))
    except ssl.SSLError, ValueError:
        remedy = "Set it to the CA that signed the serving certificate, or check cert-manager."
        yield Finding("certificates", label, "caBundle contains no valid certificate.", remedy)
        return
    expiries_s = [
        ssl.cert_time_to_seconds(str(cert["notAfter"])) for cert in context.get_ca_certs()
    ]
    if expiries_s and max(expiries_s) < now_s + EXPIRY_WARNING_S:
        message = f"The CA is valid only until {datetime.fromtimestamp(max(expiries_s), UTC):%F}."
        remedy = "Renew it. If the chart signed it, delete the TLS Secret and run helm upgrade."
        yield Finding("certificates", label, message, remedy)


def check_autoscalers(deployments: Sequence[Deployment], notes: list[str]) -> Iterator[Finding]:
    springtide_autoscalers = [d for d in deployments if d.component == "autoscaler"]
    for other in deployments:
        if not any(_AUTOSCALER_IMAGE.search(c.image) for c in other.containers):
            continue
        if not springtide_autoscalers:
            notes.append(f"{other.label} scales nodes. Use Springtide's autoscaler as a companion.")
        for autoscaler in springtide_autoscalers:
            if not _PASSIVE_FLAGS.search(autoscaler.arguments):
                message = f"It competes with {autoscaler.label} for pending pods and nodes."
                remedy = "Stop it, or set autoscaler.cloudProvider to karpenter or placeholder."
                yield Finding("autoscaler", other.label, message, remedy)
