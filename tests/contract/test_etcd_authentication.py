"""etcd authentication and its error messages, on a real server."""

from pathlib import Path

import pytest
import trustme

from springtide.model.scheduler_config import ExtenderTLSConfig
from springtide.replicas.store import (
    Confirmed,
    MembersRead,
    RecordsRead,
    StatusRead,
    StoreDeniedError,
    StoreUnavailable,
    StoreUnreachableError,
)
from tests.support.harness.etcd import MISSING, EtcdOptions, program, running_etcd
from tests.support.harness.etcd_auth import enable_auth
from tests.support.harness.etcd_backend import store_at, watching_store
from tests.support.harness.stores import member, names, record

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(not program(), reason=MISSING)]


@pytest.mark.real_time
async def test_password_authentication_is_repeated_after_an_etcd_restart(tmp_path: Path) -> None:
    secret = tmp_path / "password"
    secret.write_text("chat-password\n", encoding="utf-8")

    async with running_etcd(tmp_path) as etcd:
        await enable_auth(etcd)
        store = store_at(etcd.url, user="chat", password_file=str(secret))
        async with watching_store(store) as events:
            await store.join(member("chat-1"))
            await events.wait_for_latest(MembersRead, lambda read: names(read) == ["chat-1"])
            lock = await store.acquire("chat-1", ttl_ms=5_000)
            await etcd.stop()
            await events.wait_for(StoreUnavailable)
            mark = events.mark
            await etcd.start()
            await events.wait_for(Confirmed, since=mark)
            assert lock is not None
            await store.renew(lock.token)
            await store.release(lock.token)
            await store.leave()
            await events.wait_for_latest(MembersRead, lambda read: not read.members)


@pytest.mark.parametrize(
    ("user", "password", "message"),
    [
        ("chat", "wrong", "Correct the password"),
        ("nobody", "nobody-password", "a role for these keys"),
        ("", "", "Set user and passwordFile"),
    ],
)
@pytest.mark.real_time
async def test_denied_user_gets_an_error_with_the_remedy(
    tmp_path: Path, user: str, password: str, message: str
) -> None:
    secret = tmp_path / "password"
    secret.write_text(password, encoding="utf-8")

    async with running_etcd(tmp_path) as etcd:
        await enable_auth(etcd)
        file = str(secret) if user else ""
        store = store_at(etcd.url, user=user, password_file=file)
        async with watching_store(store) as events:
            outage = await events.wait_for(StoreUnavailable)
            with pytest.raises(StoreDeniedError):
                await store.read_status()

            assert message in outage.why


@pytest.mark.real_time
async def test_credentials_are_unused_when_authentication_is_disabled(tmp_path: Path) -> None:
    async with (
        running_etcd(tmp_path) as etcd,
        store_at(etcd.url, user="chat", password_file="/nowhere") as store,
    ):
        assert await store.read_status() == StatusRead(status=None)


def issue_certificate(folder: Path, name: str, authority: trustme.CA) -> ExtenderTLSConfig:
    """Write a key pair signed by `authority`, and return a TLS configuration that uses it."""
    pair = authority.issue_cert("127.0.0.1", "localhost", common_name=name)
    cert, key = folder / f"{name}.pem", folder / f"{name}.key"
    pair.cert_chain_pems[0].write_to_path(str(cert))
    pair.private_key_pem.write_to_path(str(key))
    return ExtenderTLSConfig(ca_file=str(folder / "ca.pem"), cert_file=str(cert), key_file=str(key))


@pytest.mark.real_time
async def test_client_certificate_is_reloaded_without_a_restart(
    tmp_path: Path,
) -> None:
    authority, foreign = trustme.CA(), trustme.CA()
    ca = tmp_path / "ca.pem"
    authority.cert_pem.write_to_path(str(ca))
    server = issue_certificate(tmp_path, "server", authority)
    options = (
        f"--cert-file={server.cert_file}",
        f"--key-file={server.key_file}",
        f"--trusted-ca-file={ca}",
        "--client-cert-auth",
    )

    async with running_etcd(tmp_path, EtcdOptions(options=options, tls=server)) as etcd:
        store = store_at(etcd.url, tls=issue_certificate(tmp_path, "chat", foreign))
        async with watching_store(store) as events:
            await events.wait_for(StoreUnavailable)
            with pytest.raises(StoreUnreachableError):
                await store.put_record(1, record("chat-1"))
            issue_certificate(tmp_path, "chat", authority)
            await events.wait_for(Confirmed)
            await store.put_record(1, record("chat-1"))
            await events.wait_for_latest(RecordsRead, lambda read: 1 in read.records)
