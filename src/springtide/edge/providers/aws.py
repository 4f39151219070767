"""EC2 Auto Scaling groups, through boto3 with its usual sources of credentials."""

import asyncio
import math
import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import boto3
import msgspec
from botocore.exceptions import BotoCoreError
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.edge.providers.aws_activities import LaunchFailures
from springtide.edge.providers.aws_api import AwsApi
from springtide.edge.providers.aws_permissions import PermissionCheck
from springtide.edge.providers.aws_protection import ScaleInProtection
from springtide.edge.providers.checks import check_decrease, check_delete, check_increase
from springtide.edge.providers.port import ProviderError, ProviderStore, frozen_group
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.provider import (
    ErrorClass,
    GroupProblem,
    Instance,
    InstanceState,
    ProviderGroup,
)
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.providers.aws import AutoScalingGroup, to_group
from springtide.wire.providers.eks import ManagedNodeGroup
from springtide.wire.providers.groups import extend_template

LISTING_TTL_S: Final = 60.0
_NAMES_PER_CALL: Final = 50
_DESCRIPTION_TTL_S: Final = 600.0
_UNLAUNCHED: Final = "unlaunched://"


class GroupSelection(msgspec.Struct, frozen=True):
    """Groups by name with their size range, and by tags, where an empty value matches any."""

    sizes: Mapping[str, tuple[int, int]]
    tags: Sequence[Mapping[str, str]]


def create_session() -> Any:
    """Return a session that has a region. No request is made."""
    try:
        # EKS and the Go SDK use AWS_REGION, which boto3 does not read.
        session = boto3.Session(region_name=os.environ.get("AWS_REGION") or None)
    except BotoCoreError as error:
        raise SpringtideError(f"The AWS configuration is invalid: {error}") from error
    if not session.region_name:
        raise SpringtideError("No AWS region is configured. Set AWS_REGION, such as us-east-1.")
    return session


class AwsProvider:
    """After a failed launch, the missing capacity is listed as failed instances."""

    def __init__(
        self, session: Any, selection: GroupSelection, warn: Callable[[str], None]
    ) -> None:
        self._api = AwsApi(session)
        self._region: str = session.region_name
        self._selection = selection
        self._warn = warn
        self._protection = ScaleInProtection(self._api, warn)
        self._instance_types: dict[tuple[str, ...], tuple[str, float]] = {}
        self._managed: dict[tuple[str, str], tuple[ManagedNodeGroup | None, float]] = {}
        self._launches = LaunchFailures(self._api)
        self._permissions = PermissionCheck(self._api)
        self._listing: Sequence[ProviderGroup] = ()
        self._listed_s = -math.inf
        self._listed_nodes: set[str] = set()

    def close(self) -> None:
        """Close the connections."""
        self._api.close()

    def resume(self, store: ProviderStore) -> None:
        self._protection.resume(store)

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        """List again after a write, during a launch, when nodes come or go, and once a minute."""
        now_s, ids = asyncio.get_running_loop().time(), {n.provider_id for n in nodes.values()}
        is_current = now_s < self._listed_s + LISTING_TTL_S and ids == self._listed_nodes
        holds = self._protection.holds
        if not is_current or any(_is_launching(g) or g.name in holds for g in self._listing):
            self._listing = await self._list()
            self._listed_s, self._listed_nodes = now_s, ids
        return self._listing

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        check_increase(group, count)
        self._listed_s = -math.inf
        if group.late:
            async with self._protection.covering(group.name):
                await self._raise_capacity(group, count)
        else:
            await self._raise_capacity(group, count)

    async def _raise_capacity(self, group: ProviderGroup, count: int) -> None:
        await self._launches.expect(group.name, group.target + count)
        asg = await self._api.read(group.name)
        if asg.is_launch_suspended and count > group.late:
            raise ProviderError(
                f"The Launch process of {asg.name} is suspended. "
                "Resume it with aws autoscaling resume-processes.",
                code="LaunchSuspended",
            )
        _check_unchanged(asg, group.target)
        await self._api.set_capacity(group.name, group.target + count)

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        check_decrease(group, count)
        self._listed_s = -math.inf
        await self._cancel(await self._api.read(group.name), group.target, count)

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        check_delete(group, ids)
        self._listed_s = -math.inf
        launched = [id_ for id_ in ids if not id_.startswith(_UNLAUNCHED)]
        if not launched:
            await self._cancel(await self._api.read(group.name), group.target, len(ids))
            return
        # The listing may be a minute old, and AWS launches ahead at any time.
        asg = await self._api.read(group.name)
        _check_no_surplus(asg, self._protection.exposed(asg), launched)
        await self._terminate(group, launched)
        target = group.target - len(launched)
        try:
            asg = await self._api.settle(group.name, lambda asg: asg.desired_capacity == target)
            if len(launched) < len(ids):
                await self._cancel(asg, target, len(ids) - len(launched))
        except ProviderError as error:
            # An error would put the terminated nodes back into service. The rest is listed again.
            self._warn(str(error))

    async def _terminate(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        target = group.target
        try:
            for instance_id in ids:
                await self._api.call(
                    "terminate_instance_in_auto_scaling_group",
                    InstanceId=instance_id.rpartition("/")[2],
                    ShouldDecrementDesiredCapacity=True,
                )
                target -= 1
        except ProviderError:
            # The next listing has to show how far the batch got.
            if target < group.target:
                with suppress(ProviderError):
                    await self._api.settle(group.name, lambda asg: asg.desired_capacity <= target)
            raise

    async def _cancel(self, asg: AutoScalingGroup, target: int, count: int) -> None:
        """Lower the capacity from `target` by `count` instances that have not been launched."""
        _check_unchanged(asg, target, unlaunched=count)
        _check_unchanged(await self._protection.protect(asg, count), target, unlaunched=count)
        await self._api.set_capacity(asg.name, target - count)

    async def _list(self) -> list[ProviderGroup]:
        asgs: dict[str, AutoScalingGroup] = {}
        names = list(self._selection.sizes)
        for start in range(0, len(names), _NAMES_PER_CALL):
            batch = names[start : start + _NAMES_PER_CALL]
            asgs |= await self._api.describe(AutoScalingGroupNames=batch)
        for tags in self._selection.tags:
            filters = [
                {"Name": f"tag:{key}" if value else "tag-key", "Values": [value or key]}
                for key, value in tags.items()
            ]
            if not (tagged := await self._api.describe(Filters=filters)):
                self._warn(f"No Auto Scaling group has the tags {', '.join(tags)}.")
            asgs |= tagged
        await self._permissions.run(asgs)
        groups = []
        for name in sorted(asgs):
            try:
                groups.append(await self._group(await self._protection.release(asgs[name])))
            except InvalidDocumentError as error:
                groups.append(frozen_group(name, error))
        for name in sorted(names - asgs.keys()):
            message = f"{self._region} has no such Auto Scaling group. Correct --nodes."
            problems = (GroupProblem(ErrorClass.INVALID, message),)
            groups.append(
                ProviderGroup(group=NodeGroup(name=name, max_size=0), target=0, problems=problems)
            )
        return groups

    async def _group(self, asg: AutoScalingGroup) -> ProviderGroup:
        low, high = self._selection.sizes.get(asg.name, (asg.min_size, asg.max_size))
        if low < asg.min_size or high > asg.max_size:
            self._warn(f"--nodes: AWS limits {asg.name} to {asg.min_size}:{asg.max_size}.")
        asg = replace(asg, min_size=max(low, asg.min_size), max_size=min(high, asg.max_size))
        if asg.surplus and self._protection.exposed(asg):
            # No instance can be terminated now, and an empty one is about to replace a busy one.
            self._warn(f"{asg.name} is not scaled down while it exceeds its desired capacity.")
            size = min(asg.desired_capacity, asg.max_size)
            asg = replace(asg, min_size=max(asg.min_size, size))
        group = await self._describe_nodes(asg)
        problems, failure = [*self._permissions.missing.get(asg.name, ())], None
        try:
            failure = await self._launches.find(asg)
        except ProviderError as error:
            problems.append(GroupProblem(error.kind, f"Failed launches are not seen. {error}"))
        failed = (
            Instance(
                id=f"{_UNLAUNCHED}{asg.name}/{index}", state=InstanceState.CREATING, failure=failure
            )
            for index in range(asg.unlaunched if failure else 0)
        )
        return replace(
            group,
            instances=(*group.instances, *failed),
            problems=tuple(problems),
            late=self._protection.late(asg),
        )

    async def _describe_nodes(self, asg: AutoScalingGroup) -> ProviderGroup:
        """Convert a group, with the labels and taints that EKS gives to its nodes."""
        managed = await self._managed_group(*asg.eks_owner) if asg.eks_owner else None
        if managed is not None:
            asg = asg.with_resource_tags(managed.tags)
        group = to_group(asg, await self._instance_type(asg), self._region, self._warn)
        if managed is not None:
            described = extend_template(group.group, managed.node_labels, managed.node_taints)
            return replace(group, group=described)
        if asg.eks_owner and not asg.has_label_or_taint_tags:
            error = (
                f"{asg.name}: its labels and taints are unknown. "
                "Allow eks:DescribeNodegroup, or repeat them as node template tags."
            )
            return replace(group, group=replace(group.group, template=None), template_error=error)
        return group

    async def _managed_group(self, cluster: str, name: str) -> ManagedNodeGroup | None:
        """Return the latest description that could be read, if any."""
        managed, expires_s = self._managed.get((cluster, name), (None, -math.inf))
        if (now_s := asyncio.get_running_loop().time()) >= expires_s:
            try:
                response = await self._api.call(
                    "describe_nodegroup", service="eks", clusterName=cluster, nodegroupName=name
                )
                managed = msgspec.convert(response["nodegroup"], ManagedNodeGroup)
                self._managed[cluster, name] = managed, now_s + _DESCRIPTION_TTL_S
            except ProviderError as error:
                self._warn(
                    f"Cannot read the labels and taints of the EKS node group {name}. "
                    f"Allow eks:DescribeNodegroup. {error}"
                )
                self._managed[cluster, name] = managed, now_s + LISTING_TTL_S
        return managed

    async def _instance_type(self, asg: AutoScalingGroup) -> str:
        """Return the type that the group launches first, or an empty string if it is unknown."""
        if asg.overrides:
            return str(asg.overrides[0].get("InstanceType", ""))
        mixed = asg.mixed_instances_policy.get("LaunchTemplate", {})
        template = asg.launch_template or mixed.get("LaunchTemplateSpecification", {})
        key = (asg.launch_configuration_name, *template.values())
        instance_type, expires_s = self._instance_types.get(key, ("", 0.0))
        if (now_s := asyncio.get_running_loop().time()) >= expires_s:
            try:
                launches = await self._launch_settings(asg.launch_configuration_name, template)
            except ProviderError as error:
                # A changed type would discard the template learned from the group's last node.
                self._warn(f"Cannot look up the instance type of {asg.name}: {error}")
                return instance_type
            instance_type = launches[0].get("InstanceType", "") if launches else ""
            self._instance_types[key] = instance_type, now_s + _DESCRIPTION_TTL_S
        return instance_type

    async def _launch_settings(self, configuration: str, template: Mapping[str, str]) -> Any:
        if not template:
            response = await self._api.call(
                "describe_launch_configurations", LaunchConfigurationNames=[configuration]
            )
            return response["LaunchConfigurations"]
        response = await self._api.call(
            "describe_launch_template_versions",
            service="ec2",
            LaunchTemplateId=template["LaunchTemplateId"],
            Versions=[template.get("Version", "$Default")],
        )
        return [version["LaunchTemplateData"] for version in response["LaunchTemplateVersions"]]


def _is_launching(group: ProviderGroup) -> bool:
    return group.target > sum(item.state is InstanceState.RUNNING for item in group.instances)


def _check_no_surplus(asg: AutoScalingGroup, exposed: frozenset[str], ids: Sequence[str]) -> None:
    # A surplus outlasts a termination that lowers the capacity. AWS then ends a node undrained.
    others = exposed - {id_.rpartition("/")[2] for id_ in ids}
    if others and asg.surplus:
        raise ProviderError(
            f"{asg.name} has more instances than its desired capacity, as during an instance "
            "refresh or a rebalancing. None is terminated until that ends.",
            kind=ErrorClass.CONFLICT,
        )


def _check_unchanged(asg: AutoScalingGroup, target: int, *, unlaunched: int = 0) -> None:
    # Below the number of instances, AWS would terminate one of its own choice.
    if asg.desired_capacity != target or asg.unlaunched < unlaunched:
        raise ProviderError(
            f"The size of {asg.name} changed concurrently.", kind=ErrorClass.CONFLICT
        )
