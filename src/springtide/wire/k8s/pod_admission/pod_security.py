"""The PodSecurity plugin: the `baseline` and `restricted` levels that a namespace enforces.

Defaults and exemptions are in the API server's configuration, which no input shows.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.platforms import GROUP_RANGES, UID_RANGE

_ENFORCE: Final = "pod-security.kubernetes.io/enforce"
_VERSION: Final = re.compile(r"v1\.(0|[1-9][0-9]{0,8})")
_ID_RANGE: Final = re.compile(r"([0-9]{1,10})([/-])([0-9]{1,10})(?:,|$)")
_LATEST: Final = 38
_VIOLATIONS_SHOWN: Final = 4

_CAPABILITIES: Final = (
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD",
    "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
)  # fmt: skip
_VOLUME_FIELDS: Final = frozenset({
    "name", "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image",
    "persistentVolumeClaim", "projected", "secret",
})  # fmt: skip
_PROFILES: Final = ("RuntimeDefault", "Localhost")
_HANDLERS: Final = (
    "livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop",
)  # fmt: skip
_APP_ARMOR_PREFIX: Final = "container.apparmor.security.beta.kubernetes.io/"
_SECCOMP_POD: Final = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_PREFIX: Final = "container.seccomp.security.alpha.kubernetes.io/"

# The minor version from which a value is allowed, or a rule applies.
_SELINUX_TYPES: Final = {
    "": 0, "container_t": 0, "container_init_t": 0, "container_kvm_t": 0, "container_engine_t": 31,
}  # fmt: skip
_SYSCTLS: Final = {
    "kernel.shm_rmid_forced": 0,
    "net.ipv4.ip_local_port_range": 0,
    "net.ipv4.ip_unprivileged_port_start": 0,
    "net.ipv4.ping_group_range": 0,
    "net.ipv4.tcp_syncookies": 0,
    "net.ipv4.ip_local_reserved_ports": 27,
    "net.ipv4.tcp_fin_timeout": 29,
    "net.ipv4.tcp_keepalive_intvl": 29,
    "net.ipv4.tcp_keepalive_probes": 29,
    "net.ipv4.tcp_keepalive_time": 29,
    "net.ipv4.tcp_rmem": 32,
    "net.ipv4.tcp_wmem": 32,
    "net.ipv4.tcp_notsent_lowat": 37,
    "net.ipv4.tcp_slow_start_after_idle": 37,
}
_SINCE: Final = {
    "escalation": 8,
    "seccomp": 19,
    "capabilities": 22,
    "user": 23,
    "windows": 25,
    "probes": 34,
    "user namespaces": 35,
}


def pod_security_error(
    spec: Field,
    annotations: Mapping[str, str],
    namespace: str,
    labels: Mapping[str, str],
    *,
    is_openshift: bool,
) -> str:
    """Return why the namespace's `labels` forbid the pod. Raises MalformedObjectError.

    OpenShift fills in the fields that `restricted` requires.
    """
    level = labels.get(_ENFORCE, "privileged")
    if level == "privileged":
        return ""
    version = labels.get(f"{_ENFORCE}-version", "latest")
    match = _VERSION.fullmatch(version)
    pod = _PodChecks(spec, int(match[1]) if match else _LATEST, is_defaulted=is_openshift)
    violations = [*pod.baseline(), *pod.annotated_profiles(annotations)]
    # An unknown level counts as the strictest.
    if level != "baseline":
        violations += pod.restricted()
    if not violations:
        return ""
    return f'namespace {namespace} enforces Pod Security "{level}:{version}": {_list(violations)}'


def restricted_v2_changes(
    spec: Field, annotations: Mapping[str, str], namespace_annotations: Mapping[str, str]
) -> str:
    """Return what to change for OpenShift's default constraint. Raises MalformedObjectError."""
    pod = _PodChecks(spec, _LATEST, is_defaulted=True)
    users = namespace_annotations.get(UID_RANGE, "")
    groups = namespace_annotations.get(GROUP_RANGES, users)
    # Of the groups, only the first may be the fsGroup.
    identity = pod.assigned_identity(_id_range(users), _id_range(groups)[:1])
    return _list(
        [*identity, *pod.baseline(), *pod.annotated_profiles(annotations), *pod.restricted()]
    )


def _id_range(text: str) -> range:
    """Return the first block of `start/size` or `start-end` blocks; empty if it is unknown."""
    if (match := _ID_RANGE.match(text)) is None:
        return range(0)
    start, number = int(match[1]), int(match[3])
    return range(start, start + number if match[2] == "/" else number + 1)


def _list(violations: list[str]) -> str:
    violations = list(dict.fromkeys(violations))
    if (more := len(violations) - _VIOLATIONS_SHOWN) > 0:
        violations[_VIOLATIONS_SHOWN:] = [f"and {more} more"]
    return "; ".join(violations)


class _PodChecks:
    """Yields the change that each violation needs."""

    def __init__(self, spec: Field, minor: int, *, is_defaulted: bool) -> None:
        self._is_defaulted = is_defaulted
        self._spec = spec
        self._minor = minor
        self._containers = [*spec.select("initContainers.*"), *spec.select("containers.*")]
        self._has_user_namespace = self._has("user namespaces") and spec["hostUsers"].value is False

    def baseline(self) -> Iterator[str]:
        spec = self._spec
        forbidden = [
            *(spec[name] for name in ("hostNetwork", "hostPID", "hostIPC")),
            *self._of_containers("securityContext.privileged"),
            *self._of_containers("ports.*.hostPort"),
            *self._of_contexts("windowsOptions.hostProcess"),
            *self._of_contexts("seLinuxOptions.user"),
            *self._of_contexts("seLinuxOptions.role"),
        ]
        for handler in _HANDLERS if self._has("probes") else ():
            forbidden += self._of_containers(f"{handler}.httpGet.host")
            forbidden += self._of_containers(f"{handler}.tcpSocket.host")
        yield from (f"remove {field.path}" for field in forbidden if field.value)
        yield from (f"remove {field.path}" for field in spec.select("volumes.*.hostPath"))
        yield from _only(self._of_containers("securityContext.capabilities.add.*"), _CAPABILITIES)
        yield from _only(self._of_contexts("appArmorProfile.type"), _PROFILES)
        yield from _only(self._of_contexts("seLinuxOptions.type"), self._allowed(_SELINUX_TYPES))
        yield from _only(spec.select("securityContext.sysctls.*.name"), self._allowed(_SYSCTLS))
        if self._has("seccomp"):
            yield from _only(self._of_contexts("seccompProfile.type"), _PROFILES)
        if not self._has_user_namespace:
            yield from self._proc_mounts()

    def annotated_profiles(self, annotations: Mapping[str, str]) -> Iterator[str]:
        names = (container["name"].text() for container in self._containers)
        seccomp = {_SECCOMP_POD, *(_SECCOMP_PREFIX + name for name in names)}
        for key, value in annotations.items():
            if value == "runtime/default" or value.startswith("localhost/"):
                continue
            if (key.startswith(_APP_ARMOR_PREFIX) and value) or (
                key in seccomp and value != "docker/default" and not self._has("seccomp")
            ):
                yield f"remove the annotation {key}"

    def assigned_identity(self, users: range, groups: range) -> Iterator[str]:
        for name, allowed in (("runAsUser", users), ("fsGroup", groups)):
            fields = self._of_contexts(name)
            yield from (f"remove {f.path}" for f in fields if f.typed(int, 0) not in allowed)
        for path in (
            "seLinuxOptions.level",
            "seLinuxOptions.type",
            "seccompProfile.localhostProfile",
        ):
            yield from (f"remove {field.path}" for field in self._of_contexts(path) if field.value)

    def restricted(self) -> Iterator[str]:
        for volume in self._spec.select("volumes.*"):
            sources = sorted(volume.mapping().keys() - _VOLUME_FIELDS)
            yield from (f"remove {volume[source].path}" for source in sources)
        yield from self._proc_mounts()
        if not self._has_user_namespace:
            yield from self._required("runAsNonRoot", "true")
            for field in self._of_contexts("runAsNonRoot"):
                if field.value is False:
                    yield f"set {field.path} to true"
            if self._has("user"):
                users = self._of_contexts("runAsUser")
                yield from (
                    f"set {user.path} to a non-root user" for user in users if not user.value
                )
        if not (self._has("windows") and self._spec["os.name"].text() == "windows"):
            yield from self._restricted_on_linux()

    def _restricted_on_linux(self) -> Iterator[str]:
        for container in self._containers:
            escalation = container["securityContext.allowPrivilegeEscalation"]
            may_escalate = escalation.typed(bool, not self._is_defaulted)
            if self._has("escalation") and may_escalate:
                yield f"set {escalation.path} to false"
            if self._has("capabilities"):
                capabilities = container["securityContext.capabilities"]
                if "ALL" not in capabilities["drop"].typed(list, []) and not self._is_defaulted:
                    yield f"add ALL to {capabilities['drop'].path}"
                yield from _only(capabilities.select("add.*"), ("NET_BIND_SERVICE",))
        if self._has("seccomp"):
            yield from self._required("seccompProfile.type", "RuntimeDefault")

    def _required(self, path: str, value: str) -> Iterator[str]:
        """Yield a change unless the pod or each of its containers sets a field."""
        field = self._spec["securityContext"][path]
        in_containers = self._of_containers(f"securityContext.{path}")
        is_unset = field.value is None and len(in_containers) < len(self._containers)
        if is_unset and not self._is_defaulted:
            yield f"set {field.path} to {value}"

    def _proc_mounts(self) -> Iterator[str]:
        return _only(self._of_containers("securityContext.procMount"), ("Default",))

    def _of_containers(self, path: str) -> list[Field]:
        return [field for container in self._containers for field in container.select(path)]

    def _of_contexts(self, path: str) -> list[Field]:
        path = f"securityContext.{path}"
        return [*self._spec.select(path), *self._of_containers(path)]

    def _has(self, rule: str) -> bool:
        return self._minor >= _SINCE[rule]

    def _allowed(self, values: Mapping[str, int]) -> tuple[str, ...]:
        return tuple(value for value, since in values.items() if self._minor >= since)


def _only(fields: list[Field], allowed: tuple[str, ...]) -> Iterator[str]:
    for field in fields:
        if field.text() not in allowed:
            yield f"remove {field.value} from {field.path}"
