"""Why a pod has no node, and the smallest single change that would give it one. Pure search.

`explanation` answers for one class of pods: what every node says, device by device, and which
changes would help, each found by trying it and tried again by the whole filter.
"""

from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.explanation import ExplainInput, PodExplanation, explain

__all__ = ["ChangeKind", "ExplainInput", "PodExplanation", "SuggestedChange", "explain"]
