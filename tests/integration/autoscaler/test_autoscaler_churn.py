"""The seeded churn of `tests/e2e/autoscaler/test_churn.py`, in virtual time."""

from math import inf

import pytest

from tests.e2e.support.autoscaler.churn.bookings import GUIDED, generate_with_bookings
from tests.e2e.support.autoscaler.churn.checker import violations
from tests.e2e.support.autoscaler.churn.history import ORDERED, REPLACEMENT, RETIRED_TAINT, node_of
from tests.e2e.support.autoscaler.churn.virtual import VirtualCluster, new_node
from tests.e2e.support.autoscaler.churn.workload import MAX_SIZE, TEMPLATES
from tests.support.fakes.aws_account import ATTEMPTS
from tests.support.harness.aws_cluster import AwsCloud, aws_cluster
from tests.support.sampling import exhaustive, sampled

pytestmark = pytest.mark.virtual_time


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(1, 21), stride=20))
@pytest.mark.parametrize("queue", ["", GUIDED], ids=["mixed", GUIDED])
async def test_churn_keeps_every_promise_without_useless_nodes_or_evictions(seed, queue):
    cluster = VirtualCluster(seed)
    cluster.start()

    assert violations(await cluster.run_phases(generate_with_bookings(seed, queue))) == []


class AwsChurnCluster(VirtualCluster):
    """Launches take time and pass lifecycle hooks, and each phase has some throttled calls.

    In half of the phases, AWS refreshes a group or rebalances one of its instances. It also does
    when the stock of a group returns, which is while the autoscaler protects its instances.
    """

    def __init__(self, account, seed):
        super().__init__(seed)
        self.account, self.cloud = account, AwsCloud(self, self._new_node)
        account.page_size = 2
        account.on_growth, account.on_replaced = self.record_scale_up, self._drain
        self.replaced, self._due = [], []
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
        if instance.is_replacement:
            node["metadata"]["annotations"][REPLACEMENT] = "true"
        return node

    def tick(self):
        for name, asg in self.account.groups.items():
            is_held = asg.stock < inf and any(instance.is_protected for instance in asg.alive)
            if is_held and not self._due:
                self._due.append((self.account.now_s + self.rng.uniform(20, 115), name))
        for time_s, name in self._due:
            if time_s <= self.account.now_s:
                self._due = []
                self._replace(self.account.groups[name])
                break
        super().tick()

    def _replace(self, asg):
        """Refresh all instances, or rebalance one."""
        instances = [item for item in asg.alive if item.state == "InService"]
        if instances and self.rng.random() < 0.5:
            instances = [self.rng.choice(instances)]
        asg.stock, asg.outdated = inf, asg.outdated or instances

    def _drain(self, instance):
        """Do as a termination handler does, which the users of a refresh run."""
        self.replaced.append(instance)
        for name, node in list(self.view.nodes.items()):
            if node["spec"]["providerID"] == instance.provider_id:
                taint = {"key": RETIRED_TAINT, "effect": "NoSchedule"}
                self.merge(node, {"spec": {"taints": [taint]}})
                for pod in [pod for pod in self.view.pods.values() if node_of(pod) == name]:
                    self.delete(pod)

    def _is_settled(self, phase):
        is_replacing = self._due or any(asg.outdated for asg in self.account.groups.values())
        return not is_replacing and super()._is_settled(phase)

    def set_failing(self, group):
        for name, asg in self.account.groups.items():
            asg.stock = len(asg.alive) if name == group else inf
        if not group and self.rng.random() < 0.5:
            start_s = self.account.now_s + self.rng.uniform(0, 60)
            self._due.append((start_s, self.rng.choice(list(TEMPLATES))))
        action = self.rng.choice(
            (
                "DescribeAutoScalingGroups",
                "SetDesiredCapacity",
                "TerminateInstanceInAutoScalingGroup",
            )
        )
        self.account.fail(action, "Throttling", count=ATTEMPTS, after="SetDesiredCapacity")


@pytest.mark.parametrize(
    "seed",
    [
        exhaustive(s) if s in {1, 4} else pytest.param(s, marks=pytest.mark.soak)
        for s in range(1, 9)
    ],
)
async def test_churn_on_aws(seed):
    with aws_cluster(AwsChurnCluster, seed=seed) as cluster:
        cluster.start()

        assert violations(await cluster.run_phases(generate_with_bookings(seed))) == []
        assert cluster.replaced
