"""Looks up names in a process of its own, so that nothing can hold up or disturb the shell."""

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Mapping
from typing import Any, Final

DEADLINE_S: Final = 2.0
_LISTER: Final = "springtide.cli.completion.lister"
_OPTIONS: Final = ("kubeconfig", "context", "namespace", "as_user", "as_group", "arguments")
_PLAIN: Final = re.compile(r"\w[-\w.:@/+]*", re.ASCII)
"""Bash inserts a candidate without quotes, so any other name is left out."""


def look_up(subject: str, options: Mapping[str, Any], incomplete: str) -> list[str]:
    """Return the names that start with `incomplete`, or none after a failure or the deadline."""
    query = {name: options[name] for name in _OPTIONS if options.get(name)}
    query |= {"subject": subject, "incomplete": incomplete}
    # With -P, no module is imported from the user's directory. In a new session, a credential
    # plugin has no terminal to prompt on, and can be ended with all that it has started.
    with subprocess.Popen(  # noqa: S603 - this interpreter
        [sys.executable, "-P", "-m", _LISTER, json.dumps(query)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    ) as process:
        try:
            output, _ = process.communicate(timeout=DEADLINE_S)
        except subprocess.TimeoutExpired:
            return []
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
    names = json.loads(output) if process.returncode == 0 else ()
    return sorted({n for n in names if n.startswith(incomplete) and _PLAIN.fullmatch(n)})
