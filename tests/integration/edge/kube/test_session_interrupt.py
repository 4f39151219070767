"""Ctrl-C ends a step of a session quietly, however early it comes."""

import asyncio
import signal
from contextlib import closing

import pytest

from springtide.edge.kube import ClusterSession, ConnectionOptions
from tests.support.fakes.list_server import api_server, kubeconfig


@pytest.fixture
def session(tmp_path, monkeypatch):
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    with api_server([]) as server:
        monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))
        with closing(ClusterSession(ConnectionOptions())) as opened:
            yield opened
    signal.signal(signal.SIGINT, before)


def test_step_returns_its_result_and_restores_the_handler(session):
    assert session.run(lambda _: asyncio.sleep(0, "done")) == "done"
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler


def test_interrupt_before_the_task_exists_leaves_no_coroutine_behind(session, monkeypatch):
    create_task, coroutines = asyncio.BaseEventLoop.create_task, []

    def interrupted(loop, coroutine, **options):
        monkeypatch.setattr(asyncio.BaseEventLoop, "create_task", create_task)
        coroutines.append(coroutine)
        signal.raise_signal(signal.SIGINT)
        return create_task(loop, coroutine, **options)

    monkeypatch.setattr(asyncio.BaseEventLoop, "create_task", interrupted)
    with pytest.raises(KeyboardInterrupt):
        session.run(lambda _: asyncio.Event().wait())

    assert coroutines[0].cr_frame is None
    assert signal.getsignal(signal.SIGINT) is signal.SIG_DFL
