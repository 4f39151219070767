"""Wire formats of the simulation service (v1).

`arguments`, `result` and `simulated_pods` cover stateless filter requests. `requests` and
`responses` cover sessions and estimates.
"""

from springtide.wire.simulation.api_schema import SimulationResult
from springtide.wire.simulation.arguments import (
    InvalidRequestError,
    MalformedRequestError,
    SimulatedFilterRequest,
    read_filter_request,
    read_node,
    read_pod,
)
from springtide.wire.simulation.requests import Copies, EstimateRules, InvalidBodyError, read_body
from springtide.wire.simulation.responses import (
    EstimateAnswer,
    EvaluationAnswer,
    NodeContent,
    PlaceAnswer,
    PodEvaluation,
    Problem,
    RemoveAnswer,
    SessionAnswer,
    SessionContent,
)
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
    "Copies",
    "ErrorClass",
    "EstimateAnswer",
    "EstimateRules",
    "EvaluationAnswer",
    "InvalidBodyError",
    "InvalidRequestError",
    "MalformedRequestError",
    "NodeContent",
    "PlaceAnswer",
    "PodEvaluation",
    "Problem",
    "RemoveAnswer",
    "SessionAnswer",
    "SessionContent",
    "SimulatedFilterRequest",
    "SimulatedPodEntry",
    "SimulationResult",
    "read_body",
    "read_filter_request",
    "read_node",
    "read_pod",
    "read_simulated_pods",
    "simulation_error",
    "simulation_result",
]
