"""The hook in conftest.py that runs `async def` tests."""

import asyncio

import pytest

from springtide.runtime.virtual_time import VirtualLoop


def run_as_test(request, function, marker=None):
    item = pytest.Function.from_parent(request.node.parent, name="inner", callobj=function)
    if marker:
        item.add_marker(marker)
    item.runtest()


@pytest.mark.parametrize("marker", ["virtual_time", "real_time"])
def test_failure_on_the_marked_event_loop_fails_the_test(request, marker):
    async def failing():
        await asyncio.sleep(0)
        raise AssertionError(isinstance(asyncio.get_running_loop(), VirtualLoop))

    with pytest.raises(AssertionError) as failure:
        run_as_test(request, failing, marker)

    assert failure.value.args == (marker == "virtual_time",)


def test_missing_marker_fails_the_test(request):
    async def passing():
        await asyncio.sleep(0)

    with pytest.raises(pytest.fail.Exception, match="virtual_time or real_time"):
        run_as_test(request, passing)
