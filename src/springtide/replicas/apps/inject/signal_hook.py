"""A hook for images whose entry script passes no SIGTERM on. After the drain, it sends that itself.

Another command would mend them too, but a wrong guess about an image would keep it from starting.
"""

from copy import deepcopy
from typing import Final

from springtide.replicas.apps.inject.launch import Launch
from springtide.replicas.apps.inject.servers import DEAF_IMAGE
from springtide.replicas.apps.manifests.options import Document

HOOK_NAME: Final = "springtide-prestop-v1"
"""The script's `$0`, by which a later run knows it. The sidecar's port and path follow."""
_ADDRESS: Final = "SPRINGTIDE_POD_IP"
"""Only its pod has this variable, so a copy of the script signals no process elsewhere."""
# These images have bash, as their scripts need it. The mount namespace tells this container's
# processes from those of the pod or the node, which it may see too.
_SCRIPT: Final = rf""": "${{{_ADDRESS}:?run this only in its pod}}"
trap '' TERM
{{ printf 'GET %s HTTP/1.0\r\n\r\n' "$2" >&3; read -r <&3; }} 3<>"/dev/tcp/${_ADDRESS}/$1"
cd /proc && for pid in [0-9]*; do
  if [ "$pid/ns/mnt" -ef self/ns/mnt ]; then kill "$pid"; fi
done
exit 0
"""


def needs_signal(launch: Launch) -> bool:
    container = launch.container
    has_own_command = container.command and (launch.ends_on_sigterm or launch.outlives_server)
    return bool(DEAF_IMAGE.search(container.image)) and not has_own_command


def add_signals(workload: Document, names: list[str]) -> Document:
    """Return the workload, in which these containers call the sidecar from the script."""
    result = deepcopy(workload)
    for entry in result["spec"]["template"]["spec"]["containers"]:
        if entry["name"] in names:
            hook = entry["lifecycle"]["preStop"]
            arguments = (str(hook["httpGet"]["port"]), hook["httpGet"]["path"])
            hook |= {
                "httpGet": None,
                "exec": {"command": ["bash", "-c", _SCRIPT, HOOK_NAME, *arguments]},
            }
            variables = entry["env"] = entry.get("env") or []
            if not any(variable and variable.get("name") == _ADDRESS for variable in variables):
                source = {"fieldRef": {"fieldPath": "status.podIP"}}
                variables.append({"name": _ADDRESS, "valueFrom": source})
    return result
