"""Records how many ready endpoints the real EndpointSlice controller gives a service."""

from contextlib import contextmanager

from tests.e2e.support.stopping_kubelets import watching
from tests.support.harness.polling import eventually


@contextmanager
def never_fewer_endpoints(plane, namespace, count):
    """Create the Service `chat`, and fail if it ever has fewer than `count` after it had them."""
    spec = {"clusterIP": "None", "selector": {"app": "chat"}, "ports": [{"port": 80}]}
    service = {"metadata": {"name": "chat"}, "spec": spec}
    plane.create(f"/api/v1/namespaces/{namespace}/services", service)
    slices, counts = {}, [0]

    def receive(change, item):
        endpoints = item.get("endpoints") if change != "DELETED" else None
        slices[item["metadata"]["name"]] = sum(e["conditions"]["ready"] for e in endpoints or ())
        counts.append(sum(slices.values()))

    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
    with watching(plane, path, receive):
        eventually(lambda: counts[-1], count.__eq__)
        yield
        eventually(lambda: counts[-1], count.__eq__)
    assert min(counts[counts.index(count) :]) == count, counts
