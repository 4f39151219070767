"""States of provider objects that the real peers of the contract suite do not reach."""

import msgspec
import pytest

from springtide.wire.errors import InvalidDocumentError
from springtide.wire.pools.spec import PoolSpec
from springtide.wire.providers import aws, cluster_api
from springtide.wire.providers.groups import read_options


def machine(name, *, machine_set="a", marks=(), **status):
    metadata = {"name": name, "labels": {"cluster.x-k8s.io/set-name": machine_set}}
    metadata["annotations"] = dict.fromkeys(marks, "yes")
    return msgspec.convert({"metadata": metadata, "status": status}, cluster_api.Machine)


def machine_group(machines=(), ids=(), **spec):
    body = {"metadata": {"name": "g"}, "spec": {"replicas": 2, **spec}}
    pool = PoolSpec(name="g", source="", owner="g", max_size=5, provider_ids=frozenset(ids))
    return cluster_api.to_group(msgspec.convert(body, cluster_api.Scalable), pool, machines, print)


def auto_scaling_group(**fields):
    body = {"AutoScalingGroupName": "g", "MinSize": 0, "MaxSize": 5, "DesiredCapacity": 3}
    return msgspec.convert(body | fields, aws.AutoScalingGroup)


@pytest.mark.parametrize(
    ("fields", "sizes"),
    [
        ({"machines": [machine("x"), machine("y")]}, (0, 5)),
        ({"machines": [machine("x"), machine("y", machine_set="b")]}, (2, 5)),
        ({"machines": [machine("x", marks=[cluster_api.DELETE_MACHINE])]}, (2, 5)),
        ({"ids": ["x", "y"]}, (2, 5)),
        ({"paused": True}, (2, 2)),
    ],
)
def test_group_scales_down_only_if_cluster_api_will_delete_the_chosen_machine(fields, sizes):
    group = machine_group(**fields).group

    assert (group.min_size, group.max_size) == sizes


@pytest.mark.parametrize(
    "status",
    [{"failureMessage": "quota"}, {"deprecated": {"v1beta1": {"failureMessage": "quota"}}}],
)
def test_a_failed_machine_is_deleted_without_a_drain_only_if_it_has_no_node(status):
    machines = machine("x", **status), machine("y", nodeRef={"name": "y"}, **status)

    failed, joined = machine_group(machines).instances

    assert (failed.failure.message, joined.failure) == ("quota", None)


def test_standby_and_terminating_instances_do_not_fill_the_desired_capacity():
    states = "Pending:Wait", "InService", "Terminating:Wait", "Standby"
    asg = auto_scaling_group(
        Instances=[
            {"InstanceId": "i-1", "AvailabilityZone": "z", "LifecycleState": state}
            for state in states
        ]
    )

    assert [member.state for member in asg.members] == ["Creating", "Running", "Deleting"]
    assert (asg.members[0].id, asg.unlaunched) == ("aws:///z/i-1", 1)


def test_a_weighted_auto_scaling_group_is_rejected():
    policy = {"LaunchTemplate": {"Overrides": [{"WeightedCapacity": "4"}]}}

    with pytest.raises(InvalidDocumentError, match="remove the weights"):
        aws.to_group(auto_scaling_group(MixedInstancesPolicy=policy), "", "", print)


@pytest.mark.parametrize("text", ["50", "nan", "half"])
def test_an_invalid_option_is_rejected(text):
    with pytest.raises(InvalidDocumentError, match=r"such as 0\.5"):
        read_options("g", {"x/scaledownutilizationthreshold": text}, "x/", print)
