"""A program written against the manual of springtide.client. Arguments: URL CERT KEY."""

import asyncio
import json
import sys

from springtide.client import (
    AsyncClient,
    BadRequestError,
    Client,
    Server,
    SimulationFault,
    copies_of,
)

url, cert, key = sys.argv[1:]
server = Server(url=url, ca_file=cert, cert_file=cert, key_file=key, timeout_s=30)
card = {
    "id": "GPU-a",
    "count": 10,
    "devmem": 24576,
    "devcore": 100,
    "type": "NVIDIA-A10",
    "mode": "hami-core",
    "health": True,
}
node = {
    "metadata": {
        "name": "a10",
        "annotations": {"hami.io/node-nvidia-register": json.dumps([card])},
    },
    "status": {
        "allocatable": {"cpu": "64", "memory": "64Gi", "pods": "100", "nvidia.com/gpu": "10"}
    },
}


def pod(name):
    limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "10000"}
    return {
        "metadata": {"name": name, "namespace": "t", "uid": name},
        "spec": {"containers": [{"name": "m", "resources": {"limits": limits}}]},
    }


with Client(server) as client:
    filtered = client.filter(pod("p"), [node, {"metadata": {"name": "cpu"}}])
    assert list(filtered.allocations) == ["a10"]
    assert client.estimate([node], [(pod("p"), 5)]).estimates[0].nodes == 3
    with client.session(copies=[copies_of(node, 2)]) as session:
        with session.fork():
            placed = session.place([(pod(name), "a10-0") for name in "abc"])
            assert [each.placed for each in placed.results] == [True, True, False]
        with session.fork():
            assert session.place([(pod("d"), "a10-0")]).results[0].placed
            session.commit()
        assert len(session.evaluate([pod("e")])) == 1
        assert session.content()
        session.add([node])
        session.remove(["d"])
        session.remove_nodes(["a10"])
        try:
            session.place([(pod("f"), "nowhere")])
        except BadRequestError as fault:
            refusal = fault
        else:
            raise AssertionError("an unknown node was taken")
        assert isinstance(refusal, SimulationFault)


async def main():
    async with AsyncClient(server) as client, client.session([node]) as session:
        assert (await session.place([(pod("a"), "a10")])).results[0].placed


asyncio.run(main())
print("ok")
