"""Shared options, and parameter types that suggest corrections for typos."""

import math
import os
import re
from collections.abc import Callable, Mapping, Sequence
from functools import wraps
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import click

from springtide.base.quantity import MalformedQuantityError, parse
from springtide.base.suggestions import closest_match
from springtide.cli.completion_hooks import complete_context, complete_namespace
from springtide.cli.help_format import HelpContext, SectionedCommand
from springtide.cli.output.verbosity import verbose_option

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem


STDIN: Final = "-"
REQUEST_TIMEOUT: Final = "30s"
OPTIMIZE_S: Final = 30.0
NODE_POLICIES: Final = ("binpack", "spread", "fragmentation")
DEVICE_POLICIES: Final = (
    "binpack",
    "spread",
    "numa",
    "mutex",
    "topology-aware",
    "fragmentation",
)


class ActsAs(NamedTuple):
    """The values of `--as`, `--as-group` and `--as-uid`."""

    user: str = ""
    groups: tuple[str, ...] = ()
    uid: str = ""


class ClusterOptions(NamedTuple):
    """The flags that select a live cluster. An empty `namespace` means all.

    With `fallback_for`, the cluster is read only if these paths turn out to describe none. If it
    `is_implied`, no flag asked for it, and paths without any object stay an error.
    """

    kubeconfig: str = ""
    context: str = ""
    namespace: str = ""
    has_all_namespaces: bool = False
    timeout_s: float = 0.0
    has_dry_run: bool = False
    autoscaler_namespace: str = "kube-system"
    fallback_for: tuple[str, ...] = ()
    is_implied: bool = False
    acts_as: ActsAs = ActsAs()

    def in_namespace(self, namespace: str) -> ClusterOptions:
        """Return the options with the value of `--namespace`."""
        if namespace and self.has_all_namespaces:
            raise click.UsageError("--namespace and --all-namespaces are mutually exclusive.")
        return self._replace(namespace=namespace)

    @property
    def is_named(self) -> bool:
        """Return whether a flag selects the cluster whatever other input there is."""
        return bool(self.kubeconfig or self.context or self.has_dry_run)

    def is_selected(self, *, has_paths: bool) -> bool:
        """Return whether to read the cluster. `-n`, `-A` and `--as` select it without other input."""
        if self.is_named:
            return True
        is_meant = bool(self.namespace) or self.has_all_namespaces or any(self.acts_as)
        return is_meant and not has_paths


def resolve_inputs(
    paths: tuple[str, ...], cluster: ClusterOptions
) -> tuple[tuple[str, ...], ClusterOptions | None]:
    """Return the paths to read, and the cluster if it is selected."""
    if cluster.is_selected(has_paths=bool(paths)):
        return paths, cluster
    if not paths:
        raise click.UsageError(_no_input())
    return paths, None


def _no_input() -> str:
    """Return what can be done without input. Without a kubeconfig, kubectl would fail too."""
    from springtide.edge.kubeconfig_paths import default_kubeconfigs  # noqa: PLC0415 - keeps --help fast

    if default_kubeconfigs(os.environ) or os.environ.get("KUBERNETES_SERVICE_HOST"):
        return (
            "No input: pass a file or directory, pipe in "
            "'kubectl get nodes,pods,daemonsets -A -o json' with '-f -', or read a live cluster "
            "with -A."
        )
    return (
        "No input, and no kubeconfig. Name one with KUBECONFIG or --kubeconfig, pass a file or "
        "directory, read a pipe with '-f -', or try an example cluster with 'springtide demo'."
    )


class DurationParam(click.ParamType[float]):
    """A Go duration, such as 1m30s, or a number of seconds."""

    name = "duration"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        text = str(value)
        try:
            seconds = float(text)
        except ValueError:
            seconds = _go_duration_s(text)
        if not 0 <= seconds < math.inf:
            self.fail(
                f"{text!r} is not a valid duration; use a value such as 30s, 2m or 1h.", param, ctx
            )
        return seconds

    def spell(self, default: str | float) -> str:
        """Return a default as the help shows it."""
        return default if isinstance(default, str) else f"{default:g}s"


def _go_duration_s(text: str) -> float:
    # Imported late to keep --help fast.
    from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns  # noqa: PLC0415

    try:
        return parse_duration_ns(text) / SECOND_NS
    except MalformedDurationError:
        return math.nan


class WholeSecondsParam(DurationParam):
    """A duration for a Kubernetes field that counts seconds."""

    def __init__(self, minimum_s: int = 0, maximum_s: int = 2**31 - 1) -> None:
        self._minimum_s = minimum_s
        self._maximum_s = maximum_s

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        seconds = super().convert(value, param, ctx)
        if not (seconds.is_integer() and self._minimum_s <= seconds <= self._maximum_s):
            bounds = f"{self._minimum_s} to {self._maximum_s}"
            self.fail(f"{value!r} is not a whole number of seconds from {bounds}.", param, ctx)
        return int(seconds)


def connection_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add `--kubeconfig`, `--context` and `-v` to a command that always uses a cluster."""
    return _KUBECONFIG(_CONTEXT(verbose_option(command)))


_KUBECONFIG: Final = click.option(
    "--kubeconfig",
    default="",
    metavar="FILE",
    help="Path of the kubeconfig. Default: as for kubectl, then the pod's service account.",
)
_CONTEXT: Final = click.option(
    "--context",
    default="",
    metavar="NAME",
    shell_complete=complete_context,
    help="The kubeconfig context to use.",
)
request_timeout_option: Final = click.option(
    "--request-timeout",
    type=DurationParam(),
    default=REQUEST_TIMEOUT,
    show_default=True,
    help="How long the API server may stay silent; 0 means no limit.",
)


def impersonation_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add `--as`, `--as-group` and `--as-uid` as one `acts_as` argument."""

    @wraps(command)
    def with_user(
        *args: Any, as_user: str, as_group: tuple[str, ...], as_uid: str, **kwargs: Any
    ) -> ResultT:
        return command(*args, acts_as=ActsAs(as_user, as_group, as_uid), **kwargs)

    user = click.option(
        "--as",
        "as_user",
        default="",
        metavar="USER",
        help="User or service account to impersonate.",
    )
    group = click.option(
        "--as-group", multiple=True, metavar="GROUP", help="Group to impersonate. May be repeated."
    )
    uid = click.option("--as-uid", default="", metavar="UID", help="UID to impersonate.")
    return user(group(uid(with_user)))


def cluster_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add the cluster options, including `--namespace`, as one `cluster` argument."""

    @wraps(command)
    def with_cluster(*args: Any, namespace: str, **kwargs: Any) -> ResultT:
        kwargs["cluster"] = kwargs["cluster"].in_namespace(namespace)
        return command(*args, **kwargs)

    return whole_cluster_options(_NAMESPACE(with_cluster))


def whole_cluster_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add the cluster options, without `--namespace`, as one `cluster` argument."""

    @wraps(command)
    def with_cluster(
        *args: Any,
        kubeconfig: str,
        context: str,
        all_namespaces: bool,
        request_timeout: float,
        acts_as: ActsAs,
        server_dry_run: bool = False,
        autoscaler_namespace: str = "kube-system",
        **kwargs: Any,
    ) -> ResultT:
        cluster = ClusterOptions(
            kubeconfig,
            context,
            "",
            all_namespaces,
            request_timeout,
            server_dry_run,
            autoscaler_namespace,
            acts_as=acts_as,
        )
        return command(*args, cluster=cluster, **kwargs)

    decorated = impersonation_options(with_cluster)
    if command.__name__ in _EVALUATES_MANIFESTS:
        decorated = _DRY_RUN(decorated)
    for option in reversed(_CLUSTER):
        decorated = option(decorated)
    return decorated


_NAMESPACE: Final = click.option(
    "-n",
    "--namespace",
    default="",
    metavar="NAME",
    shell_complete=complete_namespace,
    help="Evaluate only pods in this namespace; running pods elsewhere still use capacity. "
    "Without other input, reads the current context's cluster.",
)
# The functions of the commands that evaluate new pods; `plan` is also that of `gang plan`.
_EVALUATES_MANIFESTS: Final = frozenset({"plan", "why", "headroom"})
_DRY_RUN: Final = click.option(
    "--server-dry-run",
    is_flag=True,
    help="Let the live cluster admit new pods in a dry run. Stores nothing, but needs "
    "permission to create pods.",
)
_CLUSTER: Final = (
    click.option(
        "--kubeconfig",
        default="",
        metavar="FILE",
        help="Also read the live cluster of this kubeconfig.",
    ),
    click.option(
        "--context",
        default="",
        metavar="NAME",
        shell_complete=complete_context,
        help="Also read the live cluster of this context.",
    ),
    click.option(
        "-A",
        "--all-namespaces",
        is_flag=True,
        help="Read the current cluster, unless a dump is given, and include all its namespaces.",
    ),
    request_timeout_option,
    click.option(
        "--autoscaler-namespace",
        default="kube-system",
        show_default=True,
        envvar="SPRINGTIDE_AUTOSCALER_NAMESPACE",
        metavar="NAME",
        help="Take a live cluster's node groups from the autoscaler in this namespace.",
    ),
)


class SuggestingGroup(click.Group, SectionedCommand):
    """A command group that suggests the closest name for an unknown command.

    `command_sections` maps a heading of the help to space-separated commands. Unlisted commands
    come last.
    """

    context_class: type[click.Context] = HelpContext
    command_class: type[click.Command] | None = SectionedCommand

    def __init__(
        self, *args: Any, command_sections: Mapping[str, str] | None = None, **kwargs: Any
    ) -> None:
        super().__init__(*args, **kwargs)
        self._command_sections = command_sections or {}

    def add_command(self, cmd: click.Command, name: str | None = None) -> None:
        """Add a command, and give it the shared help formatting."""
        cmd.context_class = HelpContext
        super().add_command(cmd, name)

    def sections(self) -> dict[str, list[str]]:
        """Return the names of the commands by heading."""
        names = sorted(self.commands)
        sections = {
            heading: [name for name in listed.split() if name in names]
            for heading, listed in self._command_sections.items()
        }
        unlisted = [name for name in names if not any(name in row for row in sections.values())]
        sections["Other commands" if sections else "Commands"] = unlisted
        return {heading: row for heading, row in sections.items() if row}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        sections = self.sections()
        width = max(len(name) for names in sections.values() for name in names)
        limit = formatter.width - width - 4
        for heading, names in sections.items():
            with formatter.section(heading):
                formatter.write_dl(
                    [
                        (name.ljust(width), self.commands[name].get_short_help_str(limit))
                        for name in names
                    ]
                )

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        is_unknown = bool(args) and self.get_command(ctx, args[0]) is None
        # Never fail during shell completion.
        if is_unknown and not args[0].startswith("-") and not ctx.resilient_parsing:
            commands = [name for names in self.sections().values() for name in names]
            ctx.fail(f"Unknown command {args[0]!r}.{did_you_mean(args[0], commands)}")
        return super().resolve_command(ctx, args)


class SuggestingChoice(click.Choice[str]):
    """A choice that suggests the closest value for a typo.

    `aliases` maps other accepted spellings to the values that they mean.
    """

    def __init__(self, choices: Sequence[str], aliases: Mapping[str, str] | None = None) -> None:
        self.displayed = tuple(choices)
        self.aliases = aliases or {}
        super().__init__((*choices, *self.aliases))

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str | None:
        return click.Choice(self.displayed).get_metavar(param, ctx)

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> str:
        if value not in self.choices:
            self.fail(_unknown(str(value), self.displayed), param, ctx)
        return self.spell(str(value))

    def spell(self, value: str) -> str:
        """Return a value as the help shows it."""
        return self.aliases.get(value, value)

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem[str]]:
        return click.Choice(self.displayed).shell_complete(ctx, param, incomplete)


class ChoiceListParam(click.ParamType[tuple[str, ...]]):
    """An ordered, comma-separated list of the values of a `SuggestingChoice`."""

    name = "chain"

    def __init__(self, choices: Sequence[str], aliases: Mapping[str, str] | None = None) -> None:
        self._item = SuggestingChoice(choices, aliases)
        self.choices = self._item.choices
        self.aliases = self._item.aliases

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return "NAME[,NAME]..."

    def convert(
        self,
        value: object,
        param: click.Parameter | None,
        ctx: click.Context | None,
    ) -> tuple[str, ...]:
        if isinstance(value, tuple):
            return value
        return tuple(self._item.convert(item.strip(), param, ctx) for item in str(value).split(","))

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem[str]]:
        """Complete the last item with the choices not yet used."""
        from click.shell_completion import CompletionItem  # noqa: PLC0415 - seldom needed

        before, comma, prefix = incomplete.rpartition(",")
        used = before.split(",")
        return [
            CompletionItem(f"{before}{comma}{choice}")
            for choice in self._item.displayed
            if choice.startswith(prefix) and choice not in used
        ]


class LimitParam(click.ParamType[tuple[str, int]]):
    """A limit in the form `NAME:QUANTITY`."""

    name = "limit"

    def __init__(self, metavar: str, example: str) -> None:
        self._metavar = metavar
        self._example = example

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return self._metavar

    def convert(
        self,
        value: object,
        param: click.Parameter | None,
        ctx: click.Context | None,
    ) -> tuple[str, int]:
        if isinstance(value, tuple):
            return value
        name, _, amount = str(value).rpartition(":")
        try:
            limit = parse(amount.strip()).value()
        except MalformedQuantityError:
            limit = -1
        if not name.strip() or limit < 0:
            hint = f"Use {self._metavar}, such as {self._example}."
            self.fail(f"{value!r} is not a valid limit. {hint}", param, ctx)
        return name.strip(), limit


def did_you_mean(value: str, choices: Sequence[str]) -> str:
    """Return a suggestion with a leading space, or an empty string."""
    suggestion = closest_match(value, choices)
    return "" if suggestion is None else f" Did you mean {suggestion}?"


def _unknown(value: str, choices: Sequence[str]) -> str:
    return f"{value!r} is not one of {', '.join(choices)}.{did_you_mean(value, choices)}"


def format_option(
    formats: Sequence[str], text: str = "Output format."
) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Add `--output`, whose default is the first of `formats`."""
    choice = SuggestingChoice(formats)
    return click.option(
        "-o", "--output", type=choice, default=formats[0], show_default=True, help=text
    )


output_option: Final = format_option(("table", "json", "yaml"))
paths_argument: Final = click.argument(
    "paths", nargs=-1, type=click.Path(allow_dash=True), metavar="[PATH]..."
)
previous_option: Final = click.option(
    "--previous",
    multiple=True,
    type=click.Path(),
    help="Earlier dump of pods and pod groups that shows where ranks ran. May be repeated.",
)
filename_option: Final = click.option(
    "-f",
    "--filename",
    "filenames",
    multiple=True,
    type=click.Path(allow_dash=True),
    help="File or directory to read, or '-' for standard input. May be repeated.",
)
group_by_label_option: Final = click.option(
    "--group-by-label",
    default="",
    metavar="LABEL",
    help="Discover node groups by this node label, ahead of the well-known labels.",
)
groups_option: Final = click.option(
    "--groups",
    multiple=True,
    type=click.Path(),
    help="A NodeGroups file, or a cloud's definitions of node groups. May be repeated.",
)


class PercentParam(click.ParamType[float]):
    """A discount in percent, with or without the sign."""

    name = "percent"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        text = str(value)
        if not re.fullmatch(r"[0-9]{1,2}(\.[0-9]+)?%?", text):
            self.fail(
                f"{text!r} is not a percentage below 100; use a value such as 20.", param, ctx
            )
        percent = float(text.removesuffix("%"))
        if 0 < percent < 1 and not text.endswith("%"):
            self.fail(f"{text!r} is ambiguous; write {100 * percent:g}% or {text}%.", param, ctx)
        return percent


def price_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add the options that replace or reduce the list prices."""
    prices = click.option(
        "--prices",
        type=click.Path(dir_okay=False),
        help="CSV file of hourly prices that override the list prices, with the header "
        "instance_type,price or group,price.",
    )
    discount = click.option(
        "--discount", type=PercentParam(), default="0", help="Discount on the bundled list prices."
    )
    spot_discount = click.option(
        "--spot-discount",
        type=PercentParam(),
        help="Estimate spot nodes at this much below the on-demand price. Otherwise their price is unknown.",
    )
    return prices(discount(spot_discount(command)))


def policy_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add the options for default placement policies and the device model."""
    return _NODE_POLICY(_DEVICE_POLICY(_STRICT_HAMI(_DEVICE_MODEL(command))))


def optimize_options[ResultT](
    effect: str,
) -> Callable[[Callable[..., ResultT]], Callable[..., ResultT]]:
    """Add `--optimize` and its timeout as one argument, `optimize_s`, which is None if it is off."""
    goal = click.option("--optimize", type=SuggestingChoice(("cost",)), help=effect)
    timeout = click.option(
        "--optimize-timeout",
        type=DurationParam(),
        help=f"End the search of --optimize after this time, even if it has work left.  [default: {OPTIMIZE_S:g}s]",
    )

    def decorate(command: Callable[..., ResultT]) -> Callable[..., ResultT]:
        @wraps(command)
        def with_limit(
            *args: Any, optimize: str | None, optimize_timeout: float | None, **kwargs: Any
        ) -> ResultT:
            if optimize_timeout is not None and not optimize:
                raise click.UsageError("--optimize-timeout requires --optimize cost.")
            if optimize_timeout == 0:
                raise click.UsageError("--optimize-timeout must be positive, for example 5s.")
            if optimize and kwargs.get("balance_similar_node_groups"):
                raise click.UsageError(
                    "--optimize and --balance-similar-node-groups are mutually exclusive."
                )
            seconds = (optimize_timeout or OPTIMIZE_S) if optimize else None
            return command(*args, optimize_s=seconds, **kwargs)

        return goal(timeout(with_limit))

    return decorate


def display_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add `--warnings` and `--no-headers`."""
    return _WARNINGS(_NO_HEADERS(command))


_NODE_POLICY: Final = click.option(
    "--node-policy",
    type=SuggestingChoice(NODE_POLICIES),
    default="binpack",
    show_default=True,
    help="Node policy of device pods that name none.",
)
_DEVICE_POLICY: Final = click.option(
    "--device-policy",
    type=SuggestingChoice(DEVICE_POLICIES),
    default="spread",
    show_default=True,
    help="Device policy of pods that name none.",
)
_DEVICE_MODEL: Final = click.option(
    "--device-model",
    type=SuggestingChoice(("auto", "hami", "plain")),
    default="auto",
    show_default=True,
    help="Allocate devices by HAMi's rules, count them as plain resources, or detect which "
    "applies.",
)
_STRICT_HAMI: Final = click.option(
    "--strict-hami",
    is_flag=True,
    help="Reproduce HAMi's placement exactly, including its quirks.",
)
allow_incomplete_option: Final = click.option(
    "--allow-incomplete",
    is_flag=True,
    help="Set the exit code only by what was evaluated.",
)
_WARNINGS: Final = click.option(
    "--warnings", is_flag=True, help="Print every problem found in the input."
)
_NO_HEADERS: Final = click.option("--no-headers", is_flag=True, help="Omit table headers.")
