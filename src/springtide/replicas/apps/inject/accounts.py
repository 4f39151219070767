"""Chooses the account that gets the sidecar's Role. A permission belongs to all pods of an account."""

import re
from collections.abc import Iterator
from typing import Final

from springtide.replicas.apps.inject.modes import CHECKSUM
from springtide.replicas.apps.inject.request import INJECTED, InjectRequest
from springtide.replicas.apps.inject.servers import SERVERS, is_image_of
from springtide.replicas.apps.manifests.chart import POD, Chart
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule
from springtide.replicas.apps.manifests.options import DEFAULT_ACCOUNTS, Document
from springtide.replicas.apps.manifests.patch import TOKEN_VOLUME
from springtide.replicas.apps.manifests.tokens import (
    has_grants,
    has_unused_token,
    signs_in,
    subjects_of,
)

_AUTOMOUNT: Final = "automountServiceAccountToken"
_BOOKKEEPING: Final = re.compile(
    r"(kubectl\.kubernetes\.io|(meta\.)?helm\.sh|argocd\.argoproj\.io)/"
)


class AccountPlan:
    """`name` is empty if the pods stay on the default account without naming it."""

    def __init__(self, chart: Chart, request: InjectRequest) -> None:
        self._chart = chart
        self._request = request
        accounts = {
            m.value["metadata"].get("name"): m.value for m in chart.manifests("ServiceAccount")
        }
        self._default: Document = accounts.get("default", {"metadata": {}})
        self._our_name = f"{chart.name}-replicas"
        asked = request.options.service_account or _earlier_choice(chart, request)
        is_on_default = not asked and chart.pod.account in DEFAULT_ACCOUNTS
        self._needs_default = is_on_default and self._relies_on_default()
        self.has_role = request.writes_cost and (request.needs_role or not self._needs_default)
        self._leaves_default = is_on_default and self.has_role
        self.name = self._our_name if self._leaves_default else asked or chart.pod.account
        # Pods that already name an account could not run without it.
        self.is_created = self.name not in {*accounts, *DEFAULT_ACCOUNTS, chart.pod.account}
        written = accounts.get(self.name, {"metadata": {}})
        # The application or other pods may need the token of an account that the user has named.
        may_hide_token = self.name == self._our_name or written.get(_AUTOMOUNT) is False
        is_ours = may_hide_token and (self.is_created or _is_injected(written))
        self._hides_token = is_ours and not self._needs_default and not self._is_bound(self.name)
        self._is_printed = self.is_created and "ServiceAccount" not in request.options.without
        is_granted = self.has_role and request.options.grants_role
        self.turns_token_off = is_granted and self._may_turn_token_off(is_asked=bool(asked))

    @property
    def is_private(self) -> bool:
        """Whether the account is ours, and only the sidecar has its token."""
        return self._hides_token and not self._chart.pod.automount_service_account_token

    def adjust(self, document: Document) -> Document:
        """Return an object of the output. Our account gets what the input gives the default one."""
        metadata = document["metadata"]
        if self._leaves_default and (subjects := subjects_of(self._chart, document, "default")):
            return document | {
                "subjects": [*document["subjects"], subjects[0] | {"name": self.name}]
            }
        is_account = (document["kind"], metadata.get("name")) == ("ServiceAccount", self.name)
        if not is_account or not _is_injected(document):
            return document
        added: Document = {}
        if self._leaves_default:
            added = {
                k: v for k, v in self._default.items() if k in {"imagePullSecrets", _AUTOMOUNT}
            }
            metadata = metadata | {
                "annotations": self._default_annotations | metadata["annotations"]
            }
        added |= {_AUTOMOUNT: False} if self._hides_token else {}
        return document | added | document | {"metadata": metadata}

    def findings(self) -> Iterator[LintFinding]:
        if self._is_printed and self.name != self._our_name:
            # It is printed because a tool that prunes would delete it otherwise.
            reason = (
                f"if {self.name} is managed elsewhere, the printed ServiceAccount erases its "
                "annotations and pull secrets; then pass --without ServiceAccount, and otherwise "
                "keep the printed one."
            )
            yield self._chart.warning(LintRule.ACCOUNT, (*POD, "serviceAccountName"), reason)
        has_nim = any(is_image_of(c.image, SERVERS["nim"]) for c in self._chart.pod.applications)
        if self._needs_default and self.has_role:
            reason = (
                f"the pods move to the account {self.name}, with the default one's bindings and "
                "annotations; give it any other role or pull secret of that one."
            )
        elif self._needs_default and self._request.writes_cost:
            reason = (
                "the pods may need the roles or pull secrets of the default account, so they keep it, "
                "without a Role, and idle pods do not go first; pass --service-account "
                f"{self._our_name}, or accept that with --no-deletion-cost."
            )
        elif self._leaves_default and self._chart.pod.account:
            reason = (
                f"the pods move from the account default to {self.name}, without the pull secrets "
                "and roles that only the cluster shows; if they need a pull secret, add it with "
                "--patch-file."
            )
        elif self._leaves_default and has_nim and not self._shows_pull_secrets:
            reason = (
                "most NIMs need a pull secret, and the pods name none; if the default account has "
                "it, add it to the pods, or pass --no-deletion-cost to keep that account."
            )
        else:
            return
        yield self._chart.warning(LintRule.ACCOUNT, (*POD, "serviceAccountName"), reason)

    def notes(self) -> Iterator[str]:
        if self._leaves_default and not self._shows_pull_secrets:
            yield f"The pods now run as {self.name}, without the pull secrets of `default`."
        if self.turns_token_off:
            yield f"Set {_AUTOMOUNT}: false, so that only the sidecar has the token."

    @property
    def _shows_pull_secrets(self) -> bool:
        """A pod with pull secrets of its own gets none from its account."""
        is_patched = any("imagePullSecrets" in str(patch.value) for patch in self._request.patches)
        return bool(self._chart.pod.image_pull_secrets or self._default["metadata"] or is_patched)

    @property
    def _default_annotations(self) -> Document:
        annotations = self._default["metadata"].get("annotations") or {}
        return {key: value for key, value in annotations.items() if not _BOOKKEEPING.match(key)}

    def _may_turn_token_off(self, *, is_asked: bool) -> bool:
        chart = self._chart
        if self._hides_token or self.name == "default":
            return False
        # Only the cluster shows who else has an account that nobody chose for the sidecar.
        if not (is_asked or self.is_created or chart.find_account(self.name)):
            return False
        if self._leaves_default and has_grants(chart, "default"):
            return False
        return has_unused_token(chart, self.name)

    def _relies_on_default(self) -> bool:
        """A cloud's role trusts an account by its name, so a copy may not do."""
        chart = self._chart
        return bool(self._default_annotations or has_grants(chart, "default") or signs_in(chart))

    def _is_bound(self, name: str) -> bool:
        return any(subjects_of(self._chart, m.value, name) for m in self._chart.objects.manifests)


def _earlier_choice(chart: Chart, request: InjectRequest) -> str:
    """Return the account that an earlier run chose for its Role, if the workload is such an output."""
    sidecar = chart.pod.sidecar
    if sidecar is None or "--no-deletion-cost" in sidecar.args:
        return ""
    # A member that lost its Role could not drain, so only the user moves the full mode's pods.
    if chart.pod.account == "default" and not request.needs_role:
        return ""
    has_token = any(mount.name == TOKEN_VOLUME["name"] for mount in sidecar.volume_mounts)
    # A member on etcd may have no token.
    if has_token or CHECKSUM in chart.target.value.spec.template.metadata.annotations:
        return chart.pod.account
    return ""


def _is_injected(document: Document) -> bool:
    return INJECTED in (document["metadata"].get("annotations") or {})
