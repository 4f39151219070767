"""etcd authentication and its error messages, on a real server."""

import asyncio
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
from tests.support.harness.etcd_auth import with_users
from tests.support.harness.etcd_backend import store_at, watching_store
from tests.support.harness.stores import member, names, record

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(not program(), reason=MISSING)]


def test_a_user_shows_its_password_and_again_when_etcd_forgot_the_token(tmp_path: Path) -> None:
    secret = tmp_path / "password"
    secret.write_text("chat-password\n", encoding="utf-8")

    async def scene() -> None:
        async with running_etcd(tmp_path) as etcd:
            await with_users(etcd)
            store = store_at(etcd.url, user="chat", password_file=str(secret))
            async with watching_store(store) as heard:
                await store.join(member("chat-1"))
                await heard.settles(MembersRead, lambda read: names(read) == ["chat-1"])
                lock = await store.acquire("chat-1", ttl_ms=5_000)
                await etcd.stop()
                await heard.hears(StoreUnavailable)
                mark = heard.mark
                await etcd.start()
                await heard.hears(Confirmed, since=mark)
                assert lock is not None
                await store.renew(lock.token)
                await store.release(lock.token)
                await store.leave()
                await heard.settles(MembersRead, lambda read: not read.members)

    asyncio.run(scene())


@pytest.mark.parametrize(
    ("user", "password", "words"),
    [
        ("chat", "wrong", "Correct the password"),
        ("nobody", "nobody-password", "a role for these keys"),
        ("", "", "Set user and passwordFile"),
    ],
)
def test_who_may_not_is_told_so_with_the_remedy(
    tmp_path: Path, user: str, password: str, words: str
) -> None:
    secret = tmp_path / "password"
    secret.write_text(password, encoding="utf-8")

    async def scene() -> None:
        async with running_etcd(tmp_path) as etcd:
            await with_users(etcd)
            file = str(secret) if user else ""
            store = store_at(etcd.url, user=user, password_file=file)
            async with watching_store(store) as heard:
                away = await heard.hears(StoreUnavailable)
                with pytest.raises(StoreDeniedError):
                    await store.read_status()

                assert words in away.why

    asyncio.run(scene())


def test_a_user_is_not_needed_where_etcd_asks_nobody(tmp_path: Path) -> None:
    async def scene() -> None:
        async with (
            running_etcd(tmp_path) as etcd,
            store_at(etcd.url, user="chat", password_file="/nowhere") as store,
        ):
            assert await store.read_status() == StatusRead(status=None)

    asyncio.run(scene())


def certified(folder: Path, name: str, authority: trustme.CA) -> ExtenderTLSConfig:
    """Write a pair by an authority, and return how a client shows it."""
    pair = authority.issue_cert("127.0.0.1", "localhost", common_name=name)
    cert, key = folder / f"{name}.pem", folder / f"{name}.key"
    pair.cert_chain_pems[0].write_to_path(str(cert))
    pair.private_key_pem.write_to_path(str(key))
    return ExtenderTLSConfig(ca_file=str(folder / "ca.pem"), cert_file=str(cert), key_file=str(key))


def test_a_member_shows_its_certificate_and_takes_a_new_one_without_a_restart(
    tmp_path: Path,
) -> None:
    authority, foreign = trustme.CA(), trustme.CA()
    ca = tmp_path / "ca.pem"
    authority.cert_pem.write_to_path(str(ca))
    server = certified(tmp_path, "server", authority)
    options = (
        f"--cert-file={server.cert_file}",
        f"--key-file={server.key_file}",
        f"--trusted-ca-file={ca}",
        "--client-cert-auth",
    )

    async def scene() -> None:
        async with running_etcd(tmp_path, EtcdOptions(options=options, tls=server)) as etcd:
            store = store_at(etcd.url, tls=certified(tmp_path, "chat", foreign))
            async with watching_store(store) as heard:
                await heard.hears(StoreUnavailable)
                with pytest.raises(StoreUnreachableError):
                    await store.put_record(1, record("chat-1"))
                certified(tmp_path, "chat", authority)
                await heard.hears(Confirmed)
                await store.put_record(1, record("chat-1"))
                await heard.settles(RecordsRead, lambda read: 1 in read.records)

    asyncio.run(scene())
