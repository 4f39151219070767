"""EC2 Auto Scaling groups, through boto3 with its usual sources of credentials."""

import asyncio
import os
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import boto3
import msgspec
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.edge.providers.checks import check_decrease, check_delete, check_increase
from springtide.edge.providers.port import ProviderError
from springtide.model.node import Node
from springtide.model.provider import Instance, InstanceState, ProviderGroup, ScaleUpFailure
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.providers.aws import AutoScalingGroup, to_group

_CLIENT: Final = Config(connect_timeout=5, read_timeout=20, retries={"mode": "standard"})
_NAMES_PER_CALL: Final = 50
_INSTANCE_TYPE_TTL_S: Final = 600.0
_SETTLE_DELAYS_S: Final = (0.0, 0.5, 1.0, 2.0, 4.0, 8.0)
_UNLAUNCHED: Final = "unlaunched://"
_OUT_OF_RESOURCES: Final = re.compile(
    r"sufficient|LimitExceeded|vCPU|Spot|Unfulfillable|ReservationCap"
)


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
        self._session = session
        self._selection = selection
        self._warn = warn
        self._clients: dict[str, Any] = {}
        self._instance_types: dict[tuple[str, ...], tuple[str, float]] = {}
        self._activity_before_increase: dict[str, str] = {}

    def close(self) -> None:
        """Close the connections."""
        for client in self._clients.values():
            client.close()

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        asgs: dict[str, AutoScalingGroup] = {}
        names = list(self._selection.sizes)
        for start in range(0, len(names), _NAMES_PER_CALL):
            batch = names[start : start + _NAMES_PER_CALL]
            asgs |= await self._describe(AutoScalingGroupNames=batch)
        for name in names - asgs.keys():
            self._warn(f"--nodes: {self._session.region_name} has no Auto Scaling group {name}.")
        for tags in self._selection.tags:
            filters = [
                {"Name": f"tag:{key}" if value else "tag-key", "Values": [value or key]}
                for key, value in tags.items()
            ]
            if not (tagged := await self._describe(Filters=filters)):
                self._warn(f"No Auto Scaling group has the tags {', '.join(tags)}.")
            asgs |= tagged
        groups = []
        for name in sorted(asgs):
            try:
                groups.append(await self._group(asgs[name]))
            except InvalidDocumentError as error:
                self._warn(f"{error} The group is not scaled.")
        return groups

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        check_increase(group, count)
        latest = await self._latest_activity(group.name)
        self._activity_before_increase[group.name] = latest.get("ActivityId", "")
        await self._resize(group, count)

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        check_decrease(group, count)
        await self._resize(group, -count)

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        check_delete(group, ids)
        launched = [id_ for id_ in ids if not id_.startswith(_UNLAUNCHED)]
        if len(launched) < len(ids):
            await self._resize(group, len(launched) - len(ids))
        for instance_id in launched:
            await self._call(
                "terminate_instance_in_auto_scaling_group",
                InstanceId=instance_id.rpartition("/")[2],
                ShouldDecrementDesiredCapacity=True,
            )
        await self._settle(group.name, group.target - len(ids))

    async def _group(self, asg: AutoScalingGroup) -> ProviderGroup:
        low, high = self._selection.sizes.get(asg.name, (asg.min_size, asg.max_size))
        if low < asg.min_size or high > asg.max_size:
            self._warn(f"--nodes: AWS limits {asg.name} to {asg.min_size}:{asg.max_size}.")
        asg = replace(asg, min_size=max(low, asg.min_size), max_size=min(high, asg.max_size))
        group = to_group(asg, await self._instance_type(asg), self._session.region_name, self._warn)
        if not asg.unlaunched or (failure := await self._launch_failure(asg.name)) is None:
            return group
        failed = (
            Instance(
                id=f"{_UNLAUNCHED}{asg.name}/{index}", state=InstanceState.CREATING, failure=failure
            )
            for index in range(asg.unlaunched)
        )
        return replace(group, instances=(*group.instances, *failed))

    async def _launch_failure(self, name: str) -> ScaleUpFailure | None:
        latest = await self._latest_activity(name)
        is_old = latest.get("ActivityId") == self._activity_before_increase.get(name)
        if is_old or latest.get("StatusCode") != "Failed":
            return None
        message = latest.get("StatusMessage", "")
        is_exhausted = _OUT_OF_RESOURCES.search(message) is not None
        code = "InsufficientCapacity" if is_exhausted else "LaunchFailed"
        return ScaleUpFailure(code=code, message=message, is_out_of_resources=is_exhausted)

    async def _latest_activity(self, name: str) -> Mapping[str, str]:
        response = await self._call(
            "describe_scaling_activities", AutoScalingGroupName=name, MaxRecords=1
        )
        return next(iter(response.get("Activities", ())), {})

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
            self._instance_types[key] = instance_type, now_s + _INSTANCE_TYPE_TTL_S
        return instance_type

    async def _launch_settings(self, configuration: str, template: Mapping[str, str]) -> Any:
        if not template:
            response = await self._call(
                "describe_launch_configurations", LaunchConfigurationNames=[configuration]
            )
            return response["LaunchConfigurations"]
        response = await self._call(
            "describe_launch_template_versions",
            service="ec2",
            LaunchTemplateId=template["LaunchTemplateId"],
            Versions=[template.get("Version", "$Default")],
        )
        return [version["LaunchTemplateData"] for version in response["LaunchTemplateVersions"]]

    async def _resize(self, group: ProviderGroup, delta: int) -> None:
        # Below the number of instances, AWS would terminate one of its own choice.
        current = await self._read(group.name)
        if current.desired_capacity != group.target or current.unlaunched < -delta:
            raise ProviderError(f"The size of {group.name} changed concurrently.")
        await self._call(
            "set_desired_capacity",
            AutoScalingGroupName=group.name,
            DesiredCapacity=group.target + delta,
            HonorCooldown=False,
        )
        await self._settle(group.name, group.target + delta)

    async def _settle(self, name: str, capacity: int) -> None:
        """Wait until a write is visible, because the API is eventually consistent."""
        for delay_s in _SETTLE_DELAYS_S:
            await asyncio.sleep(delay_s)
            if (await self._read(name)).desired_capacity == capacity:
                return

    async def _read(self, name: str) -> AutoScalingGroup:
        if name not in (asgs := await self._describe(AutoScalingGroupNames=[name])):
            raise ProviderError(f"The Auto Scaling group {name} no longer exists.")
        return asgs[name]

    async def _describe(self, **query: Any) -> dict[str, AutoScalingGroup]:
        asgs = {}
        while True:
            page = await self._call("describe_auto_scaling_groups", MaxRecords=100, **query)
            for asg in msgspec.convert(page["AutoScalingGroups"], list[AutoScalingGroup]):
                asgs[asg.name] = asg
            if not page.get("NextToken"):
                return asgs
            query["NextToken"] = page["NextToken"]

    async def _call(self, action: str, *, service: str = "autoscaling", **parameters: Any) -> Any:
        try:
            if service not in self._clients:
                self._clients[service] = await asyncio.to_thread(
                    self._session.client, service, config=_CLIENT
                )
            return await asyncio.to_thread(getattr(self._clients[service], action), **parameters)
        except (BotoCoreError, ClientError) as error:
            raise ProviderError(f"AWS: {error}") from error
