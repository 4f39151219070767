"""Loads KubeSchedulerConfiguration v1, with the error messages of kube-scheduler 1.37.

`unmarshal` emulates Go's JSON decoder, `decoder` handles versions and plugin arguments, and
`defaults` applies defaults. `validation` and `argument_validation` check the values.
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
