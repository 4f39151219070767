"""The scheduler extender protocol (`k8s.io/kube-scheduler/extender/v1`).

`client` encodes filter requests and decodes their responses. Servers use `arguments` and `result`;
`api_schema` describes the bodies for OpenAPI. Keys are written as Go field names (`Pod`, `Nodes`,
`NodeNames`) and read case-insensitively.
"""

from springtide.wire.extender.arguments import (
    BindingArguments,
    FilterArguments,
    MalformedArgumentsError,
    PreemptionArguments,
    read_binding,
    read_filter_arguments,
    read_filter_incrementally,
    read_preemption,
)
from springtide.wire.extender.client import (
    ExtenderFilterResponse,
    MalformedFilterResponseError,
    node_object,
    pod_fingerprint,
    pod_object,
    read_filter_response,
    request_with_names,
    request_with_nodes,
    template_object,
)
from springtide.wire.extender.result import (
    SCORE_MAX,
    binding_result,
    encode_failed_nodes,
    encode_feasible_names,
    encode_feasible_nodes,
    encode_priorities,
    filter_error,
    preemption_result,
)

__all__ = [
    "SCORE_MAX",
    "BindingArguments",
    "ExtenderFilterResponse",
    "FilterArguments",
    "MalformedArgumentsError",
    "MalformedFilterResponseError",
    "PreemptionArguments",
    "binding_result",
    "encode_failed_nodes",
    "encode_feasible_names",
    "encode_feasible_nodes",
    "encode_priorities",
    "filter_error",
    "node_object",
    "pod_fingerprint",
    "pod_object",
    "preemption_result",
    "read_binding",
    "read_filter_arguments",
    "read_filter_incrementally",
    "read_filter_response",
    "read_preemption",
    "request_with_names",
    "request_with_nodes",
    "template_object",
]
