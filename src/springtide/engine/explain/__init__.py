"""Explains why a pod is pending, and finds the smallest change that makes it fit.

Rejections are reported per node and per device. Each suggestion is verified by running all filters.
"""

from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.explanation import ExplainInput, PodExplanation, explain

__all__ = ["ChangeKind", "ExplainInput", "PodExplanation", "SuggestedChange", "explain"]
