"""Test tiers, and settings that apply to every test."""

import asyncio
import gc
import inspect
import os
import signal
import sys
from collections import defaultdict
from itertools import count
from pathlib import Path

import pytest
import trustme
from hypothesis import HealthCheck, settings

from springtide.runtime import virtual_time
from tests.support.fakes.written_keys import UNLISTED
from tests.support.peers import PEERS, unset_variables
from tests.support.sampling import STRIDE, Sample, exhaustive

HERE = Path(__file__).parent
NOT_APPLICABLE = "not applicable:"
"""Starts the reason for a skip that no installed program or privilege could avoid."""
CLEAN_UP_S = 30
TIERS = ("e2e", "soak")
ASYNC_RUNNERS = {"virtual_time": virtual_time.run, "real_time": asyncio.run}

# A report without a dump reads the current cluster, which must never be the developer's.
os.environ["KUBECONFIG"] = os.devnull

# Property tests draw the same examples in every run. They have no deadline, because timings on a
# shared machine say nothing about the code; `timeout` in pyproject.toml still ends a test that hangs.
settings.register_profile(
    "soak",
    parent=settings(),
    deadline=None,
    derandomize=True,
    database=None,
    print_blob=True,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.register_profile("sample", parent=settings.get_profile("soak"), max_examples=20)
settings.load_profile("sample")


@pytest.fixture(params=[Sample(STRIDE), exhaustive(Sample(1))], ids=["sample", "all"])
def sample(request):
    """Run a test twice: on a sample of its cases in `make test`, on all in `make exhaustive`."""
    return request.param


@pytest.fixture(scope="session", autouse=True)
def _small_trust_store(request, tmp_path_factory):
    """Spare each TLS context the parsing of the system's roots, which only downloads need."""
    with pytest.MonkeyPatch.context() as patch:
        if not any(
            item.get_closest_marker(tier) for item in request.session.items for tier in TIERS
        ):
            path = tmp_path_factory.mktemp("trust") / "unused-ca.pem"
            trustme.CA().cert_pem.write_to_path(path)
            patch.setenv("SSL_CERT_FILE", str(path))
        yield


@pytest.fixture(autouse=True)
def _servers_write_only_listed_keys():
    UNLISTED.clear()
    yield
    assert not UNLISTED, "Add them to springtide/state/marks.py, so that an uninstall removes them."


def pytest_addoption(parser):
    parser.addoption(
        "--fail-on-skip",
        action="store_true",
        help=f"Fail skipped tests, unless the reason starts with {NOT_APPLICABLE!r}.",
    )


def pytest_configure(config):
    config.addinivalue_line(
        "markers", "linux: needs Linux, for example its /proc or namespaces; skipped elsewhere"
    )
    config.addinivalue_line("markers", "peer: needs any program of tests/support/peers.py")
    for peer, variables in PEERS.items():
        config.addinivalue_line("markers", f"{peer}: needs the peer in {', '.join(variables)}")


def pytest_itemcollected(item):
    """Mark the tests in tests/e2e and tests/soak with their tier, and skip what cannot run."""
    folder = item.path.relative_to(HERE).parts[0]
    if folder in TIERS and item.get_closest_marker("soak") is None:
        item.add_marker(folder)
    for peer in PEERS.keys() & {mark.name for mark in item.iter_markers()}:
        item.add_marker("peer")
        if unset := unset_variables(peer):
            item.add_marker(pytest.mark.skip(reason=f"Set {', '.join(unset)}."))
    if item.get_closest_marker("linux") and sys.platform != "linux":
        # The first `skipif` gives the reason. One about a missing program would fail the test
        # under --fail-on-skip, although installing the program cannot help.
        reason = f"{NOT_APPLICABLE} needs Linux, and this is {sys.platform}"
        item.add_marker(pytest.mark.skipif(condition=True, reason=reason), append=False)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Leave two in three cases of each test marked `sampled` to `make exhaustive`.

    Both targets must choose alike. So this runs before `-k` and `-m` deselect anything, and
    ignores the order of the items, which pytest-randomly has already shuffled.
    """
    counters = defaultdict(count)
    for item in sorted(items, key=lambda item: item.nodeid):
        is_quick = item.get_closest_marker("sampled") and not item.get_closest_marker("exhaustive")
        if is_quick and next(counters[item.path, item.originalname]) % 3:
            item.add_marker("exhaustive")


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Keep the garbage collector from scanning the collected tests over and over."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(20_000)
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer():
    """Repeat a timeout's signal, because clean-up can hang too: `with Popen` waits for the process."""
    result = yield
    if remaining_s := signal.getitimer(signal.ITIMER_REAL)[0]:
        signal.setitimer(signal.ITIMER_REAL, remaining_s, CLEAN_UP_S)
    return result


def pytest_pyfunc_call(pyfuncitem):
    """Run an `async def` test on the event loop that its closest marker selects."""
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None
    marker = next((mark for mark in pyfuncitem.iter_markers() if mark.name in ASYNC_RUNNERS), None)
    if marker is None:
        pytest.fail("Mark this async test with virtual_time or real_time.", pytrace=False)
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}
    ASYNC_RUNNERS[marker.name](test(**arguments))
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Keep a missing program from passing CI as a skip."""
    report = yield
    if report.skipped and not hasattr(report, "wasxfail") and item.config.option.fail_on_skip:
        reason = report.longrepr[2].removeprefix("Skipped: ")
        if not reason.startswith(NOT_APPLICABLE):
            report.outcome = "failed"
            report.longrepr = f"Skipped under --fail-on-skip: {reason}"
    return report
