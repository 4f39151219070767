"""Fixed answers for whatever a server needs in order to start.

The stub is a cluster that holds only 0.1.0's `stored/kubernetes.json`, a Prometheus without
series, an etcd that is unavailable, an application that says true, and vLLM.
"""

import re
import time

from tests.compat.harness.files import fixtures_of, read_json
from tests.compat.harness.objects import ADMINISTRATOR, object_list

VLLM_METRICS = b"""\
vllm:num_requests_running{engine="0"} 4.0
vllm:num_requests_waiting{engine="0"} 3.0
"""
STORED_PATH = re.compile(r"/namespaces/game/(?P<plural>configmaps|pods|leases)(?P<single>/)?")
WATCH_S = 600


def respond(request) -> None:
    path = request.path
    if path.startswith("/vllm/"):
        request.send_response(200)
        request.end_headers()
        request.wfile.write(VLLM_METRICS)
    elif "tokenreviews" in path:
        request.reply(200, {"status": ADMINISTRATOR})
    elif path.startswith("/api/v1/query"):
        request.reply(200, query_result([]))
    elif path.startswith("/app/"):
        request.reply(200, body=True)
    elif path.startswith("/v3/"):
        request.reply(503, object_list([]))
    elif "watch=" in path:
        request.reply(200)
        time.sleep(WATCH_S)
    elif route := STORED_PATH.search(path):
        respond_with_stored(request, route)
    else:
        request.reply(200, object_list([]))


def respond_with_stored(request, route) -> None:
    items = read_json(fixtures_of("0.1.0") / "stored/kubernetes.json")[route["plural"]]
    # The name is in the path or in a field selector.
    if name := re.search(r"chat-[\w-]+", request.path):
        items = [item for item in items if item["metadata"]["name"] == name[0]]
    if not route["single"]:
        request.reply(200, object_list(items))
    elif items:
        request.reply(200, items[0])
    else:
        request.send_error(404)


def query_result(series, result_type="vector") -> dict:
    return {"status": "success", "data": {"resultType": result_type, "result": series}}
