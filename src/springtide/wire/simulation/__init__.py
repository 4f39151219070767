"""The formats of the simulation service (simulation contract, v1).

`arguments` and `result` are a filter call without state, `standing` the pods that a node carries with it;
`calls` and `answers` are those of sessions and estimates.
"""

from springtide.wire.simulation.arguments import (
    InvalidRequestError,
    MalformedRequestError,
    SimulatedFilterRequest,
    read_filter_request,
    read_node,
    read_pod,
)
from springtide.wire.simulation.requests import InvalidBodyError, read_body
from springtide.wire.simulation.result import (
    CONTRACT,
    AnnotationTemplate,
    ErrorClass,
    simulation_error,
    simulation_result,
)
from springtide.wire.simulation.simulated_pods import SimulatedPodEntry, read_simulated_pods

__all__ = [
    "CONTRACT",
    "AnnotationTemplate",
    "ErrorClass",
    "InvalidBodyError",
    "InvalidRequestError",
    "MalformedRequestError",
    "SimulatedFilterRequest",
    "SimulatedPodEntry",
    "read_body",
    "read_filter_request",
    "read_node",
    "read_pod",
    "read_simulated_pods",
    "simulation_error",
    "simulation_result",
]
