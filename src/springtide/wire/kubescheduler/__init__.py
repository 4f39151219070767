"""KubeSchedulerConfiguration v1: from a document to the records of `model.scheduler`.

Everything that kube-scheduler 1.37 says about a document it says here too, in its words: `golang`
reads JSON as Go's decoder does, `decoding` adds versions, kinds and plugin arguments, `defaults`
fills in what was left out, `validation` and `arguments` say which values cannot be.
"""

from springtide.wire.kubescheduler.argument_validation import CONSTRUCTION_VALIDATORS
from springtide.wire.kubescheduler.decoder import (
    GROUP,
    KIND,
    decode_without_defaults,
    from_json,
    from_text,
)
from springtide.wire.kubescheduler.json_tree import SchedulerConfigError
from springtide.wire.kubescheduler.loader import read, startup_error
from springtide.wire.kubescheduler.validation import validate_configuration

__all__ = [
    "CONSTRUCTION_VALIDATORS",
    "GROUP",
    "KIND",
    "SchedulerConfigError",
    "decode_without_defaults",
    "from_json",
    "from_text",
    "read",
    "startup_error",
    "validate_configuration",
]
