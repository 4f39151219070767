"""EC2 Auto Scaling as its API reference describes it, with delays and injected errors.

A group is changed through its fields, as an operator or a shortage would change it. Where the
reference leaves a choice, this takes the worst: a scale-in terminates the oldest instance.
"""

import itertools
import threading
from dataclasses import dataclass, field
from math import inf

SOLD_OUT = "We currently do not have sufficient capacity in the Availability Zone you requested."
ATTEMPTS = 3
"""boto3 sends a request this often before it gives up."""
_STATUSES = {"AccessDenied": 403, "InternalFailure": 500, "ResourceContention": 500}
_FINISHED = {"Successful", "Failed", "Cancelled"}
_PROTECTED_MAX = 50


class AwsError(Exception):
    def __init__(self, code, message=""):
        super().__init__(message or code)
        self.code, self.status = code, _STATUSES.get(code, 400)


@dataclass
class Ec2Instance:
    """It leaves its `state` at `until_s`, which ends its `activity`.

    `ordered_s` is the last time before its launch at which a request raised the capacity.
    """

    id: str
    zone: str
    state: str = "Warmed:Stopped"
    until_s: float = inf
    listed_s: float = 0
    ordered_s: float = inf
    is_protected: bool = False
    is_replacement: bool = False
    in_service_s: float = inf
    activity: dict = field(default_factory=dict)

    @property
    def provider_id(self):
        return f"aws:///{self.zone}/{self.id}"

    @property
    def is_alive(self):
        return not self.state.startswith(("Terminating", "Warmed"))


@dataclass
class Group:
    """Launches beyond `stock` fail, and are retried every `retry_s`.

    A launch begins `launch_s` after the capacity is raised, and is listed `listing_lag_s` later.
    Lifecycle hooks hold an instance for `launch_hook_s` and `termination_hook_s`. Launches use the
    `warm` instances first, and with `reuses_instances`, a scale-in returns them there.
    An instance refresh or a rebalancing keeps `surge` instances beyond the desired capacity.

    It replaces the `outdated` instances in turn: it launches one ahead, and terminates the old one
    when the new one has been in service for `warmup_s`. It waits for a protected one.
    Unless that is `suspended`, it also replaces an instance of a zone that has two more than another.
    """

    name: str
    tags: dict = field(default_factory=dict)
    max_size: int = 10
    desired: int = 0
    instance_type: str = "g5.12xlarge"
    zones: tuple = ("us-east-1a",)
    stock: float = inf
    failure: tuple = ("Failed", SOLD_OUT)
    retry_s: float = 10
    launch_s: float = 0
    listing_lag_s: float = 0
    launch_hook_s: float = 0
    termination_hook_s: float = 0
    protects_new: bool = False
    reuses_instances: bool = False
    suspended: tuple = ()
    surge: int = 0
    warmup_s: float = 30
    outdated: list = field(default_factory=list)
    warm: list = field(default_factory=list)
    instances: list = field(default_factory=list)
    activities: list = field(default_factory=list)
    next_launch_s: float | None = None
    raised_s: float = inf

    @property
    def alive(self):
        return [instance for instance in self.instances if instance.is_alive]

    def count_in(self, zone):
        return sum(instance.zone == zone for instance in self.alive)


@dataclass
class Fault:
    """The next `count` requests fail, those of one `group` if that is set."""

    action: str
    code: str
    count: float = inf
    group: str = ""
    is_applied: bool = False
    after: str = ""
    """It begins once a request of this action has succeeded."""


class AwsAccount:
    """`calls` lists the actions, and `launched` the group of each instance that was started."""

    def __init__(self, clock):
        self.groups, self.node_groups = {}, {}
        self.calls, self.launched, self.faults = [], [], []
        self.page_size = 100
        self.on_growth = self.on_replaced = lambda _: None
        self.lock = threading.RLock()
        self._clock, self._skipped_s = clock, 0
        self._numbers = itertools.count(1)

    @property
    def now_s(self):
        return self._clock() + self._skipped_s

    def add_group(self, name, tags=None, **settings):
        self.groups[name] = Group(name, tags or {}, **settings)
        return self.groups[name]

    def new_instance(self, group):
        number = next(self._numbers)
        turn = number % len(group.zones)
        zones = group.zones[turn:] + group.zones[:turn]
        return Ec2Instance(f"i-{number:017x}", min(zones, key=group.count_in))

    def fail(self, action, code="AccessDenied", **scope):
        self.faults.append(Fault(action, code, **scope))

    def skip(self, seconds):
        self.tick()
        self._skipped_s += seconds
        self.tick()

    def tick(self):
        with self.lock:
            for group in self.groups.values():
                self._scale(group)
                self._advance(group)

    def call(self, action, query):
        with self.lock:
            self.calls.append(action)
            self.tick()
            fault = self._fault(action, query)
            if fault is None or fault.is_applied:
                result = _ACTIONS[action](self, query)
                self.tick()
            if fault:
                fault.count -= 1
                raise AwsError(fault.code)
            for waiting in self.faults:
                waiting.after = "" if waiting.after == action else waiting.after
            return result

    def _fault(self, action, query):
        for fault in self.faults:
            is_due = fault.action == action and fault.count > 0 and not fault.after
            if is_due and fault.group in {"", query.get("AutoScalingGroupName")}:
                return fault
        return None

    def _scale(self, group):
        self._rebalance(group)
        self._replace(group)
        wanted = group.desired + group.surge + bool(group.outdated)
        unprotected = [instance for instance in group.alive if not instance.is_protected]
        for instance in unprotected[: max(0, len(group.alive) - wanted)]:
            self._terminate(group, instance)
        if len(group.alive) >= wanted or "Launch" in group.suspended:
            group.next_launch_s = None
        elif group.next_launch_s is None:
            group.next_launch_s = self.now_s + group.launch_s
        if group.next_launch_s is None or self.now_s < group.next_launch_s:
            return
        while len(group.alive) < min(wanted, group.stock):
            self.launch(group)
        group.next_launch_s = None
        if len(group.alive) < wanted:
            self._record(group, "Launching a new EC2 instance.", *group.failure)
            group.next_launch_s = self.now_s + group.retry_s

    def _rebalance(self, group):
        fullest = max(group.zones, key=group.count_in)
        is_uneven = group.count_in(fullest) > min(map(group.count_in, group.zones)) + 1
        if is_uneven and not group.outdated and "AZRebalance" not in group.suspended:
            group.outdated = [next(item for item in group.alive if item.zone == fullest)]

    def _replace(self, group):
        group.outdated = [instance for instance in group.outdated if instance.is_alive]
        if not group.outdated or group.outdated[0].is_protected:
            return
        warm = [item for item in group.alive if self.now_s >= item.in_service_s + group.warmup_s]
        if len(warm) > group.desired:
            self.on_replaced(group.outdated[0])
            self._terminate(group, group.outdated.pop(0))

    def launch(self, group):
        instance = group.warm.pop(0) if group.warm else self.new_instance(group)
        instance.state, instance.until_s = "Pending:Wait", self.now_s + group.launch_hook_s
        instance.listed_s = self.now_s + group.listing_lag_s
        instance.is_protected, instance.ordered_s = group.protects_new, group.raised_s
        instance.activity = self._record(group, f"Launching a new EC2 instance: {instance.id}")
        instance.is_replacement = len(group.alive) >= group.desired
        group.instances.append(instance)
        self.launched.append(group.name)

    def _terminate(self, group, instance):
        if instance.state != "InService":
            instance.activity["StatusCode"] = "Cancelled"
        instance.state, instance.until_s = "Terminating:Wait", self.now_s + group.termination_hook_s
        instance.activity = self._record(group, f"Terminating EC2 instance: {instance.id}")

    def _advance(self, group):
        for instance in [item for item in group.instances if item.until_s <= self.now_s]:
            instance.activity["StatusCode"], instance.until_s = "Successful", inf
            if instance.is_alive:
                instance.state, instance.in_service_s = "InService", self.now_s
                continue
            group.instances.remove(instance)
            if group.reuses_instances:
                instance.state = "Warmed:Stopped"
                group.warm.append(instance)

    def _record(self, group, description, status="MidLifecycleAction", message=""):
        activity = {
            "ActivityId": f"activity-{next(self._numbers)}",
            "Description": description,
            "StatusCode": status,
            "StatusMessage": message,
        }
        group.activities.append(activity)
        return activity

    def _group(self, query):
        if (name := query["AutoScalingGroupName"]) not in self.groups:
            raise AwsError("ValidationError", f"AutoScalingGroup name not found - {name}")
        return self.groups[name]

    def _page(self, key, items, query):
        start = int(query.get("NextToken", 0))
        end = start + min(self.page_size, int(query["MaxRecords"]))
        return {key: items[start:end]} | ({"NextToken": end} if items[end:] else {})

    def describe_groups(self, query):
        names = _members(query, "AutoScalingGroupNames")
        groups = [group for group in self.groups.values() if not names or group.name in names]
        for index, name in enumerate(_members(query, "Filters", ".Name"), 1):
            (value,) = _members(query, f"Filters.member.{index}.Values")
            if name == "tag-key":
                groups = [group for group in groups if value in group.tags]
            else:
                groups = [g for g in groups if g.tags.get(name.removeprefix("tag:")) == value]
        return self._page("AutoScalingGroups", list(map(self._describe, groups)), query)

    def _describe(self, group):
        return {
            "AutoScalingGroupName": group.name,
            "MinSize": 0,
            "MaxSize": group.max_size,
            "DesiredCapacity": group.desired,
            "AvailabilityZones": list(group.zones),
            "LaunchTemplate": {"LaunchTemplateId": f"lt-{group.name}", "Version": "1"},
            "Tags": [{"Key": key, "Value": value} for key, value in group.tags.items()],
            "SuspendedProcesses": [{"ProcessName": name} for name in group.suspended],
            "Instances": [
                {
                    "InstanceId": instance.id,
                    "AvailabilityZone": instance.zone,
                    "LifecycleState": instance.state,
                    "ProtectedFromScaleIn": instance.is_protected,
                }
                for instance in group.instances
                if instance.listed_s <= self.now_s
            ],
        }

    def describe_activities(self, query):
        newest_first = reversed(self._group(query).activities)
        activities = sorted(newest_first, key=lambda item: item["StatusCode"] in _FINISHED)
        return self._page("Activities", activities, query)

    def set_capacity(self, query):
        group, capacity = self._group(query), int(query["DesiredCapacity"])
        if not 0 <= capacity <= group.max_size:
            raise AwsError("ValidationError", f"{capacity} is outside the group's size range.")
        if capacity > group.desired:
            group.raised_s = self.now_s
            self.on_growth(group.name)
        group.desired = capacity
        return {}

    def set_protection(self, query):
        group, ids = self._group(query), _members(query, "InstanceIds")
        chosen = [item for item in group.instances if item.id in ids and item.state == "InService"]
        if len(chosen) < len(ids) or len(ids) > _PROTECTED_MAX:
            raise AwsError("ValidationError", f"{ids} are not in service in {group.name}.")
        for instance in chosen:
            instance.is_protected = query["ProtectedFromScaleIn"] == "true"
        return {}

    def terminate_instance(self, query):
        for group in self.groups.values():
            for instance in group.alive:
                if instance.id == query["InstanceId"]:
                    group.desired -= query["ShouldDecrementDesiredCapacity"] == "true"
                    self._terminate(group, instance)
                    return {"Activity": instance.activity}
        raise AwsError("ValidationError", "No managed instance found.")

    def describe_launch_template(self, query):
        group = self.groups[query["LaunchTemplateId"].removeprefix("lt-")]
        data = {"instanceType": group.instance_type}
        return {"launchTemplateVersionSet": [{"launchTemplateData": data}]}


_ACTIONS = {
    "DescribeAutoScalingGroups": AwsAccount.describe_groups,
    "DescribeScalingActivities": AwsAccount.describe_activities,
    "SetDesiredCapacity": AwsAccount.set_capacity,
    "SetInstanceProtection": AwsAccount.set_protection,
    "TerminateInstanceInAutoScalingGroup": AwsAccount.terminate_instance,
    "DescribeLaunchTemplateVersions": AwsAccount.describe_launch_template,
    "DescribeNodegroup": lambda account, query: account.node_groups[query["path"]],
}


def _members(query, name, suffix=""):
    keys = (f"{name}.member.{index}{suffix}" for index in itertools.count(1))
    return [query[key] for key in itertools.takewhile(query.__contains__, keys)]
