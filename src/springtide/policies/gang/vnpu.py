"""Dynamic vNPUs: the device plugin cuts a chip by the template that the scheduler chooses."""

from collections.abc import Collection, Sequence
from typing import Final

import msgspec

from springtide.engine.gang_scheduler.policy import ChipFit, InvalidJobError
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import Job
from springtide.model.npu import NPU_CORE, ChipGrant, NpuNode, chip_ids, free_mask

_DOWNGRADE_PENALTY: Final = 2000
_VGROUPS: Final = 4
_CORES_PER_VGROUP: Final = 2


class Template(msgspec.Struct, frozen=True):
    """AI cores, AI CPUs, and use of the video unit: all (`yes`), none (`no`) or a part (`null`)."""

    name: str
    cores: int
    cpus: int
    dvpp: str = "null"


class ChipModel(msgspec.Struct, frozen=True, kw_only=True):
    """A chip that can be cut. `high_cores` are the sizes that accept `vnpu-level: high`."""

    cores: tuple[int, ...]
    templates: tuple[Template, ...]
    cpus: int = 6
    high_cores: tuple[int, ...] = ()
    has_vgroups: bool = False


_310P: Final = ChipModel(
    cores=(8, 10),
    cpus=7,
    high_cores=(1, 2, 4),
    has_vgroups=True,
    templates=(
        Template("vir01", 1, 1),
        Template("vir02", 2, 2),
        Template("vir02_1c", 2, 1),
        Template("vir04", 4, 4),
        Template("vir04_3c", 4, 3),
        Template("vir04_3c_ndvpp", 4, 3, "no"),
        Template("vir04_4c_dvpp", 4, 4, "yes"),
    ),
)
_CORES_24: Final = ChipModel(
    cores=(24, 25), templates=(Template("vir06_1c_16g", 6, 1), Template("vir12_3c_32g", 12, 3))
)
_CORES_20: Final = ChipModel(
    cores=(20,), templates=(Template("vir05_1c_16g", 5, 1), Template("vir10_3c_32g", 10, 3))
)
_910B4: Final = ChipModel(
    cores=(20,),
    high_cores=(10,),
    templates=(
        Template("vir05_1c_8g", 5, 1),
        Template("vir10_3c_16g", 10, 3),
        Template("vir10_3c_16g_nm", 10, 3, "no"),
        Template("vir10_4c_16g_m", 10, 4, "yes"),
    ),
)
MODELS: Final = {
    "310P": _310P,
    "910B4": _910B4,
    **dict.fromkeys(("910B1", "910B2", "910B2C", "Ascend910A3-24"), _CORES_24),
    **dict.fromkeys(("910B3", "910B4-1", "Ascend910A3-20"), _CORES_20),
}
_TEMPLATES: Final = {
    template.name: template for model in MODELS.values() for template in model.templates
}


class DynamicVnpu(msgspec.Struct, frozen=True, kw_only=True):
    """The chip rule for requests in AI cores. It fills the busiest node and chip first."""

    level: str = "low"
    dvpp: str = "null"
    models: tuple[str, ...] = tuple(MODELS)

    def fit(self, node: NpuNode, grants: Collection[ChipGrant], count: int) -> ChipFit | str:
        """Return a vNPU or whole chips, or why the node has neither."""
        if node.model not in self.models or not node.cores_per_chip:
            return f"the chip model is not one of {', '.join(self.models)}"
        # A chip that is held whole or cut by an unknown template has no capacity left.
        usable = free_mask(node, (grant for grant in grants if grant.template not in _TEMPLATES))
        cuts = {
            chip: [grant for grant in grants if chip in grant.chips] for chip in chip_ids(usable)
        }
        free = {
            chip: node.cores_per_chip
            - sum(_TEMPLATES[grant.template].cores for grant in chip_grants)
            for chip, chip_grants in cuts.items()
        }
        score, grant = -sum(free.values()), None
        whole, rest = divmod(count, node.cores_per_chip)
        if rest:
            model = MODELS[node.model]
            templates = self.templates(model, count)
            if not templates:
                return f"{node.model} has no template for {self.describe(count)}"
            for template in templates:
                chips = [i for i in cuts if free[i] >= count and _admits(model, cuts[i], template)]
                if chips:
                    grant = ChipGrant((min(chips, key=free.__getitem__),), template.name)
                    break
                score -= _DOWNGRADE_PENALTY
        elif len(unused := chip_ids(free_mask(node, grants))) >= whole:
            grant = ChipGrant(unused[:whole])
        if grant is None:
            return f"no chips have capacity for {count} AI cores"
        if any(
            other.template not in {"", grant.template} and not other.is_created for other in grants
        ):
            return "a vNPU of another template is still being created"
        return ChipFit(score, grant)

    def templates(self, model: ChipModel, cores: int) -> list[Template]:
        """Return the templates to try. Level `high` starts with the one with more AI CPUs."""
        matches = [
            item for item in model.templates if (item.cores, item.dvpp) == (cores, self.dvpp)
        ]
        if self.level == "low":
            return matches[-1:]
        return matches if cores in model.high_cores else []

    def describe(self, cores: int) -> str:
        return f"{cores} AI cores with vnpu-level={self.level} and vnpu-dvpp={self.dvpp}"


def _admits(model: ChipModel, grants: Sequence[ChipGrant], template: Template) -> bool:
    """Return whether a chip has the AI CPUs, video unit and hardware groups for another vNPU."""
    templates = [template, *(_TEMPLATES[grant.template] for grant in grants)]
    video = [item.dvpp for item in templates if item.dvpp != "no"]
    vgroups = len({grant.vgroup for grant in grants if grant.vgroup})
    return (
        sum(item.cpus for item in templates) <= model.cpus
        and all(grant.is_created for grant in grants if grant.is_bound)
        and not ("yes" in video and len(video) > 1)
        and not (model.has_vgroups and vgroups + template.cores // _CORES_PER_VGROUP > _VGROUPS)
    )


def dynamic_vnpu(job: Job, config: GangConfig) -> DynamicVnpu:
    """Return the chip rule of a job that requests AI cores, or raise `InvalidJobError`."""
    if config.has_static_vnpus:
        raise InvalidJobError(
            f"{NPU_CORE} needs dynamic vNPUs; set presetVirtualDevice to false in init-params"
        )
    family = job.labels.get("ring-controller.atlas", "")
    rule = DynamicVnpu(
        level=job.labels.get("vnpu-level", "low"),
        dvpp=job.labels.get("vnpu-dvpp", "null"),
        models=tuple(name for name in MODELS if not family or ("310" in name) == ("310" in family)),
    )
    if rule.level not in {"low", "high"} or rule.dvpp not in {"yes", "no", "null"}:
        raise InvalidJobError("set vnpu-level to low or high, and vnpu-dvpp to yes, no or null")
    models = [MODELS[name] for name in rule.models]
    for count in {task.count for task in job.tasks}:
        is_whole = any(
            count % cores == 0
            for model in models
            for cores in model.cores
            if model is _310P or (rule.level, rule.dvpp) == ("low", "null")
        )
        if not is_whole and not any(rule.templates(model, count) for model in models):
            sizes = sorted({template.cores for model in models for template in model.templates})
            raise InvalidJobError(
                f"no vNPU template has {rule.describe(count)}; request whole chips or one of "
                f"{sizes} without these labels"
            )
    return rule
