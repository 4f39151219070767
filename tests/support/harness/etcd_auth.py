"""Enables authentication on a test etcd."""

from springtide.replicas.store.etcd.api import key_range
from tests.support.harness.etcd import Etcd
from tests.support.harness.etcd_backend import KEYS, SERVICES


async def enable_auth(etcd: Etcd) -> None:
    """Enable authentication: `chat` has the documented permissions and `nobody` has none."""
    for name in ("root", "chat"):
        await etcd.send("/v3/auth/role/add", {"name": name})
    for prefix in (KEYS.base, SERVICES):
        perm = {"permType": "READWRITE", **key_range(prefix, is_prefix=True)}
        await etcd.send("/v3/auth/role/grant", {"name": "chat", "perm": perm})
    for name in ("root", "chat", "nobody"):
        await etcd.send("/v3/auth/user/add", {"name": name, "password": f"{name}-password"})
    for name in ("root", "chat"):
        await etcd.send("/v3/auth/user/grant", {"user": name, "role": name})
    await etcd.send("/v3/auth/enable", {})
