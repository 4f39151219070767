"""What every question about a cluster is asked on: the picture, whose rules judge, and the tables."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Final

import msgspec

from springtide.apps.planner import inspection
from springtide.apps.planner.assemble import assemble
from springtide.apps.planner.choosing import problems_within, within
from springtide.apps.planner.consulting import Consulted, assume_extenders_agree, consulted
from springtide.apps.planner.device_models import DeviceModelSelector
from springtide.apps.planner.families import Policies, policy_table
from springtide.apps.planner.learning import learn
from springtide.apps.planner.mig_geometries import missing_geometries
from springtide.apps.planner.onlooker import NOBODY, Onlooker, looking_at
from springtide.apps.planner.picture import Picture
from springtide.apps.planner.schedulers import Claimable, Schedulers, schedulers
from springtide.apps.planner.selector_faults import selector_faults
from springtide.apps.planner.setting import families_of
from springtide.apps.planner.spending import Calls
from springtide.base.clock import Clock
from springtide.engine.placement.classes import Classifier
from springtide.engine.placement.family import DeviceFamily
from springtide.engine.placement.policy import PolicyTable
from springtide.engine.placement.tables import Tables
from springtide.model.problem import Problem
from springtide.wire.cel import Selectors
from springtide.wire.documents import Input

ConnectExtenders = Callable[[Input, Picture, Mapping[str, DeviceFamily]], Consulted]
"""Returns the extender clients for a snapshot. Its provider closes them."""

_DEFAULT_POLICIES: Final = Policies()


class Stage(msgspec.Struct, frozen=True, kw_only=True):
    """One input, set up to be asked about.

    `problems` is all that is wrong with it, `notes` say which of its pods are not asked about.
    """

    families: Mapping[str, DeviceFamily]
    picture: Picture
    judges: Schedulers
    heard: Consulted
    tables: Tables
    classifier: Classifier
    problems: tuple[Problem, ...]
    notes: tuple[str, ...] = ()
    device_models: DeviceModelSelector = msgspec.field(
        default_factory=lambda: DeviceModelSelector(Input(), {}, "hami")
    )
    policies: PolicyTable = msgspec.field(default_factory=lambda: PolicyTable({}))


def build_cluster_state(
    found: Input,
    *,
    policies: Policies = _DEFAULT_POLICIES,
    namespace: str = "",
    probes: frozenset[str] = frozenset(),
    with_preferences: bool = False,
    connect: ConnectExtenders = assume_extenders_agree,
) -> Stage:
    """Build the cluster state from model records, whatever their source. Does no I/O itself.

    `namespace` restricts the pending pods. `probes` are the UIDs of hypothetical pods, which use no
    quota. `with_preferences` also indexes the pod labels and affinity terms that score plugins read.
    Raises `InvalidInput` or `InvalidDocument` for an invalid device or scheduler configuration.
    """
    kinds = families_of(found, policies)
    selectors = Selectors()
    claimable = Claimable(storage=found.storage, devices=found.device_objects, selectors=selectors)
    judges = schedulers(found.scheduler, kinds, claimable)
    device_models = DeviceModelSelector(found, kinds, policies.device_model)
    picture = assemble(
        found,
        kinds,
        spreading=judges.spreading,
        selector=device_models,
        probes=probes,
        with_preferences=with_preferences,
    )
    notes: tuple[str, ...] = ()
    if namespace:
        picture, notes = within(picture, namespace)
    heard = connect(found, picture, kinds)
    table = policy_table(kinds, policies)
    learn(table, picture, kinds, policies)
    return Stage(
        families=kinds,
        device_models=device_models,
        picture=picture,
        judges=judges,
        heard=heard,
        tables=Tables(
            picture.ledger,
            judges.framework,
            kinds,
            by_scheduler=judges.by_name,
            extenders=heard.extenders,
            policies=table,
            is_strict=policies.is_strict,
        ),
        classifier=Classifier(
            kinds,
            keys=picture.read_keys,
            appearance=heard.appearance,
            devices=found.device_objects,
            defaults=picture.defaults,
            quotas=picture.ledger.quotas,
            device_model=device_models.select,
        ),
        problems=(
            *problems_within(found.problems, namespace),
            *inspection.inspected(found),
            *selector_faults(found, selectors),
            *missing_geometries(found, picture.ledger),
            *picture.problems,
            *judges.problems,
            *heard.problems,
        ),
        notes=notes,
        policies=table,
    )


@contextmanager
def staged(
    found: Input,
    *,
    policies: Policies,
    calls: Calls | None,
    clock: Clock,
    namespace: str = "",
    onlooker: Onlooker = NOBODY,
    probes: frozenset[str] = frozenset(),
) -> Iterator[Stage]:
    """Give the stage; extenders, if there are calls for them, are there as long as it is used.

    Only pods of the namespace wait there, of all namespaces if none is named.

    Raises `InvalidInput` for a device configuration and `InvalidDocument` for a scheduler
    configuration with which nothing starts, or with an extender that cannot be called as it says.
    """
    onlooker.progress.begin(looking_at(found))
    with ExitStack() as stack:
        yield build_cluster_state(
            found,
            policies=policies,
            namespace=namespace,
            probes=probes,
            connect=lambda records, snapshot, families: stack.enter_context(
                consulted(
                    records, snapshot, families, allowed=calls, clock=clock, tell=onlooker.tell
                )
            ),
        )
