"""The rule for when an answer needs the pods and workloads of other namespaces.

They matter to a job in three roles only:

- As rivals, if one of its pods needs a node, now or in a later phase. Then any pod can matter, even
  one on a node that the job cannot use: its anti-affinity may keep the job out of a whole zone.
- As controllers, if the job waits for one, whose pods may show that it is down.
- As evidence of which device plugin a node runs, if a kubelet has refused a pod its devices.

So `why` reads only the namespace of a job that does not seem to wait. The code that takes up one of
these questions calls `require_all_namespaces`, and `why` then reads the rest.
"""

from springtide.wire.documents import DecodedInput


class OtherNamespacesError(Exception):
    """The answer depends on namespaces that were not read."""


def require_all_namespaces(decoded: DecodedInput) -> None:
    if decoded.only_namespaces:
        raise OtherNamespacesError
