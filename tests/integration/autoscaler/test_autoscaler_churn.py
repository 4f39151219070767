"""The seeded churn of `tests/e2e/autoscaler/test_churn.py`, in virtual time."""

from math import inf

import pytest

from tests.e2e.support.autoscaler.churn.bookings import generate_with_bookings
from tests.e2e.support.autoscaler.churn.checker import violations
from tests.e2e.support.autoscaler.churn.history import ORDERED
from tests.e2e.support.autoscaler.churn.virtual import VirtualCluster, new_node
from tests.e2e.support.autoscaler.churn.workload import MAX_SIZE, TEMPLATES
from tests.support.fakes.aws_account import ATTEMPTS
from tests.support.harness.aws_cluster import AwsCloud, aws_cluster
from tests.support.sampling import exhaustive, sampled

pytestmark = pytest.mark.virtual_time


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(1, 21), stride=20))
async def test_churn_keeps_every_promise_without_useless_nodes_or_evictions(seed):
    cluster = VirtualCluster(seed)
    cluster.start()

    assert violations(await cluster.run_phases(generate_with_bookings(seed))) == []


class AwsChurnCluster(VirtualCluster):
    """Launches take time and pass lifecycle hooks, and each phase has some throttled calls."""

    def __init__(self, account, seed):
        super().__init__(seed)
        self.account, self.cloud = account, AwsCloud(self, self._new_node)
        account.page_size = 2
        for name in TEMPLATES:
            account.add_group(
                name,
                {"test": ""},
                max_size=MAX_SIZE,
                instance_type="custom.large",
                launch_s=self.rng.choice((2, 10)),
                launch_hook_s=self.rng.choice((0, 10)),
                termination_hook_s=self.rng.choice((0, 30)),
            )

    def _new_node(self, name):
        group, _, number = name.rpartition("-")
        (instance,) = (i for i in self.account.groups[group].instances if i.id == f"i-{number}")
        ordered_s = self.wall_clock.unix_s() - (self.account.now_s - instance.ordered_s)
        node = new_node(name)
        node["metadata"]["annotations"] = {ORDERED: str(ordered_s)}
        return node

    def set_failing(self, group):
        for name, asg in self.account.groups.items():
            asg.stock = len(asg.alive) if name == group else inf
        action = self.rng.choice(
            (
                "DescribeAutoScalingGroups",
                "SetDesiredCapacity",
                "TerminateInstanceInAutoScalingGroup",
            )
        )
        self.account.fail(action, "Throttling", count=ATTEMPTS, after="SetDesiredCapacity")


@pytest.mark.parametrize(
    "seed", [exhaustive(1), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(2, 21))]
)
async def test_churn_on_aws(seed):
    with aws_cluster(AwsChurnCluster, seed=seed) as cluster:
        cluster.start()

        assert violations(await cluster.run_phases(generate_with_bookings(seed))) == []
