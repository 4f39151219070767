"""The etcd key layout, compatible with legacy members.

The lock and the records are stored under the status key. Observe mode has its own status and lock
but shares the records, because protection does not depend on who decides.
"""

from typing import Final
from urllib.parse import quote

import msgspec

from springtide.replicas.model.values import CUSTOM, ValueFolder, ValueKey
from springtide.replicas.model.workload import WorkloadIdentity

PREFIX: Final = "/atapp/hpa/"
DISCOVERY: Final = "/atapp/services/"
DOMAIN: Final = "default"
INTERNAL_PREFIX: Final = "/."
"""Separates Springtide's own keys from the status key."""


class KeyScope(msgspec.Struct, frozen=True, kw_only=True):
    """`discovery` is the name of an application-defined discovery, if any."""

    workload: WorkloadIdentity
    prefix: str = PREFIX
    discovery: str = ""
    is_observing: bool = False


class WorkloadKeys(msgspec.Struct, frozen=True, kw_only=True):
    """`base` is the status key outside observe mode."""

    base: str
    status: str

    @property
    def leader(self) -> str:
        """The lock's key."""
        return f"{self.status}{INTERNAL_PREFIX}leader"

    @property
    def internal_prefix(self) -> str:
        return f"{self.base}{INTERNAL_PREFIX}"

    @property
    def claims_prefix(self) -> str:
        """The prefix of index claims."""
        return f"{self.base}{INTERNAL_PREFIX}index/"

    def claim(self, index: int) -> str:
        """Return the key of an index claim."""
        return f"{self.claims_prefix}{index}"

    def claim_index(self, key: str) -> int | None:
        """Return the index of a claim key, or None for other keys."""
        return _number(key, self.claims_prefix)

    @property
    def records_prefix(self) -> str:
        """The prefix of protection records."""
        return f"{self.base}{INTERNAL_PREFIX}ready/"

    def record(self, index: int) -> str:
        """Return the key of a protection record."""
        return f"{self.records_prefix}{index}"

    def record_index(self, key: str) -> int | None:
        """Return the index of a record key, or None for other keys."""
        return _number(key, self.records_prefix)


def workload_keys(scope: KeyScope) -> WorkloadKeys:
    domain = CUSTOM if scope.discovery else DOMAIN
    base = _path(scope, domain, scope.discovery)
    return WorkloadKeys(
        base=base, status=f"{base}{INTERNAL_PREFIX}observe" if scope.is_observing else base
    )


def folder_key(scope: KeyScope, folder: ValueFolder) -> str:
    """Return the key of a folder's own value; its subkeys are below it."""
    return _path(scope, folder.domain, folder.name, has_target=folder.has_target)


def value_key(scope: KeyScope, key: ValueKey) -> str:
    base = folder_key(scope, key.folder)
    return f"{base}/{key.subkey}" if key.subkey else base


def member_keys(
    discovery: str,
    *,
    name: str,
    id: int,  # noqa: A002
    type_id: int,
    type_name: str,
    environment: str | None = None,
) -> list[str]:
    """Return all keys of a member, in the subfolder of an environment if one is given."""
    leaf = f"{name}-{id}"
    if environment is not None:
        leaf = f"env={quote(environment, safe='')}/{leaf}"
    folders = ["by_id", "by_name"]
    folders += [f"by_type_id/{type_id}"] if type_id else []
    folders += [f"by_type_name/{type_name}"] if type_name else []
    return [f"{discovery.rstrip('/')}/{folder}/{leaf}" for folder in folders]


def members_prefix(discovery: str) -> str:
    """Return a prefix that lists every member exactly once."""
    return f"{discovery.rstrip('/')}/by_name/"


def _path(scope: KeyScope, domain: str, discovery: str, *, has_target: bool = True) -> str:
    workload = scope.workload
    target = _join(workload.kind, workload.api_version, workload.name) if has_target else ""
    environment = workload.environment.strip("/")
    if environment and target.startswith(f"{environment}/"):
        environment = ""
    return f"{scope.prefix.rstrip('/')}/{_join(environment, domain, target, discovery)}"


def _number(key: str, prefix: str) -> int | None:
    tail = key.removeprefix(prefix)
    is_number = tail != key and tail.isascii() and tail.isdecimal() and str(int(tail)) == tail
    return int(tail) if is_number else None


def _join(*parts: str) -> str:
    stripped = (part.strip("/") for part in parts)
    return "/".join(part for part in stripped if part)
