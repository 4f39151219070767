"""Sessions of several clients against a naive model that copies everything and replays every pod."""

import copy
import json
from typing import Any

import msgspec
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from springtide.apps.simulation.sessions import ServiceResponse, build_context
from springtide.engine.simulation.bounds import SimulationBounds
from tests.support.builders.records import card, cards, mig_card
from tests.support.harness.simulation_service import (
    Json,
    SessionCaller,
    node,
    pod,
    read,
    reasons,
    simulate_filter,
)
from tests.support.sampling import examples

CONTEXT = build_context()
CLIENTS = ("one", "two")
KINDS = (cards(1), cards(2), (mig_card(),), ())
REQUESTS: list[dict[str, Any]] = [
    {"gpu": 1, "gpumem": 9000},
    {"gpu": 1, "gpumem": 24000},
    {"gpu": 2, "gpumem": 2000},
]
LEASE_S = 60.0
LEVELS_MAX = 3


class Model(msgspec.Struct):
    """One session as the naive model has it: nodes with kinds, pods in order, copies at the forks."""

    ends_s: float
    nodes: dict[str, int]
    pods: dict[str, tuple[Json, str]] = {}
    saved: list[tuple[dict[str, int], dict[str, tuple[Json, str]]]] = []
    revision: int = 0
    done: dict[str, tuple[str, Json, bytes]] = {}

    def node_payload(self, name: str) -> Json:
        """The node with its pods, as a call without state carries them."""
        running = [
            {
                "namespace": "team",
                "name": manifest["metadata"]["name"],
                "containers": manifest["spec"]["containers"],
            }
            for manifest, target in self.pods.values()
            if target == name
        ]
        return node(name, *KINDS[self.nodes[name]], pods=running)

    def rejection(self, manifest: Json, name: str) -> str:
        """Why a node rejects a pod, or empty if the pod fits."""
        return reasons(simulate_filter(manifest, self.node_payload(name), context=CONTEXT)).get(
            name, ""
        )


class Machine(RuleBasedStateMachine):
    """One service; of two clients each has at most one session at a time, which they call alike."""

    def __init__(self) -> None:
        super().__init__()
        self.caller = SessionCaller(
            bounds=SimulationBounds(fork_depth_max=LEVELS_MAX, lease_s=LEASE_S)
        )
        self.models: dict[str, Model] = {}
        self.ended: set[str] = set()
        self.name_count = 0

    def next_name(self) -> str:
        """A name that was not used yet."""
        self.name_count += 1
        return f"x{self.name_count}"

    def model(self, client: str) -> Model | None:
        """The client's session, if its lease has not run out."""
        model = self.models.get(client)
        if model is not None and model.ends_s <= self.caller.now_s:
            del self.models[client]
            self.ended.add(client)
            return None
        return model

    def change(self, client: str, verb: str, **fields: Any) -> tuple[Model | None, ServiceResponse]:
        """Call as this client with a new operation ID, and record a successful response."""
        self.caller.client = client
        model = self.model(client)
        operation = self.caller.operation_id()
        reply = self.caller.call(verb, name=client, operationId=operation, **fields)
        if model is None:
            assert reply.status == (410 if client in self.ended else 404)
            return None, reply
        model.ends_s = self.caller.now_s + LEASE_S
        if reply.status == 200:
            model.revision += 1
            assert read(reply.body)["revision"] == model.revision
            model.done[operation] = verb, fields, reply.body
        return model, reply

    @rule(client=st.sampled_from(CLIENTS), kinds=st.lists(st.integers(0, 3), max_size=3))
    def open(self, client: str, kinds: list[int]) -> None:
        """Open a session, unless there is one."""
        if self.model(client) is not None:
            return
        self.caller.client = client
        nodes = {f"{client}-{position}": kind for position, kind in enumerate(kinds)}
        payloads = [node(name, *KINDS[kind]) for name, kind in nodes.items()]
        assert self.caller.open(*payloads, name=client).status == 201
        self.models[client] = Model(
            ends_s=self.caller.now_s + LEASE_S, nodes=nodes, pods={}, saved=[], done={}
        )

    @rule(client=st.sampled_from(CLIENTS), request=st.sampled_from(REQUESTS), data=st.data())
    def place(self, client: str, request: dict[str, Any], data: st.DataObject) -> None:
        """Place a new pod on some node."""
        model = self.model(client)
        names = sorted(model.nodes) if model is not None else []
        target = data.draw(st.sampled_from([*names, "nowhere"]))
        new_pod = pod(self.next_name(), **request)
        rejection = (
            model.rejection(new_pod, target)
            if model is not None and target in model.nodes
            else None
        )
        updated, reply = self.change(client, "place", pods=[{"pod": new_pod, "node": target}])
        if updated is None:
            return
        if rejection is None:
            assert reply.status == 422
            return
        (result,) = read(reply.body)["results"]
        assert (result["reason"], result["placed"]) == (rejection, not rejection)
        if not rejection:
            updated.pods[f"team/{new_pod['metadata']['name']}"] = new_pod, target

    @rule(client=st.sampled_from(CLIENTS), data=st.data())
    def remove(self, client: str, data: st.DataObject) -> None:
        """Take a pod away."""
        model = self.model(client)
        uids = sorted(model.pods) if model is not None else []
        uid = data.draw(st.sampled_from([*uids, "nobody"]))
        updated, reply = self.change(client, "remove", pods=[uid])
        if updated is not None:
            assert reply.status == (200 if uid in updated.pods else 422)
            updated.pods.pop(uid, None)

    @rule(client=st.sampled_from(CLIENTS), kind=st.integers(0, 3))
    def add_nodes(self, client: str, kind: int) -> None:
        """Add a node."""
        name = self.next_name()
        updated, reply = self.change(client, "addNodes", nodes=[node(name, *KINDS[kind])])
        if updated is not None:
            assert reply.status == 200
            updated.nodes[name] = kind

    @rule(client=st.sampled_from(CLIENTS), data=st.data())
    def remove_nodes(self, client: str, data: st.DataObject) -> None:
        """Take a node away, with its pods."""
        model = self.model(client)
        name = data.draw(st.sampled_from(["nowhere", *sorted(model.nodes if model else ())]))
        updated, reply = self.change(client, "removeNodes", nodes=[name])
        if updated is not None:
            assert reply.status == (200 if name in updated.nodes else 422)
            updated.nodes.pop(name, None)
            updated.pods = {uid: entry for uid, entry in updated.pods.items() if entry[1] != name}

    @rule(client=st.sampled_from(CLIENTS))
    def fork(self, client: str) -> None:
        """Open a level."""
        updated, reply = self.change(client, "fork")
        if updated is not None:
            assert reply.status == (200 if len(updated.saved) < LEVELS_MAX else 413)
            if reply.status == 200:
                updated.saved.append((dict(updated.nodes), dict(updated.pods)))

    @rule(client=st.sampled_from(CLIENTS))
    def revert(self, client: str) -> None:
        """Go back to the last level."""
        updated, reply = self.change(client, "revert")
        if updated is not None:
            assert reply.status == (200 if updated.saved else 422)
            if updated.saved:
                updated.nodes, updated.pods = updated.saved.pop()

    @rule(client=st.sampled_from(CLIENTS))
    def commit(self, client: str) -> None:
        """Keep what was done since the last level."""
        updated, reply = self.change(client, "commit")
        if updated is not None:
            assert reply.status == (200 if updated.saved else 422)
            if updated.saved:
                updated.saved.pop()

    @precondition(lambda self: any(model.done for model in self.models.values()))
    @rule(data=st.data(), is_same=st.booleans())
    def resend(self, data: st.DataObject, *, is_same: bool) -> None:
        """Send a change again, or another one under its id."""
        client = data.draw(st.sampled_from(sorted(c for c, m in self.models.items() if m.done)))
        model = self.model(client)
        if model is None:
            return
        operation = data.draw(st.sampled_from(sorted(model.done)))
        verb, fields, body = model.done[operation]
        self.caller.client = client
        payload = fields if is_same else {**fields, "ifRevision": model.revision}
        reply = self.caller.call(verb, name=client, operationId=operation, **payload)
        model.ends_s = self.caller.now_s + LEASE_S
        assert reply.status == (200 if is_same else 409)
        assert reply.body == body or not is_same

    @rule(client=st.sampled_from(CLIENTS), behind=st.integers(1, 3))
    def change_at_wrong_revision(self, client: str, behind: int) -> None:
        """Send a change whose `ifRevision` does not match."""
        model = self.model(client)
        if model is not None:
            revision = model.revision + behind
            _, reply = self.change(client, "fork", ifRevision=revision)
            assert (reply.status, read(reply.body)["revision"]) == (409, model.revision)

    @rule(passed_s=st.sampled_from([1.0, 2.0, 5.0, 59.0, 60.0]))
    def wait(self, passed_s: float) -> None:
        self.caller.now_s += passed_s

    @rule(client=st.sampled_from(CLIENTS), request=st.sampled_from(REQUESTS))
    def evaluate(self, client: str, request: dict[str, Any]) -> None:
        """Evaluate a pod on all nodes."""
        model = self.model(client)
        if model is None:
            return
        self.caller.client = client
        new_pod = pod("asked", **request)
        evaluation = self.caller.evaluate(new_pod, name=client)
        model.ends_s = self.caller.now_s + LEASE_S
        actual = dict.fromkeys(evaluation["feasible"], "")
        for group in evaluation["refused"]:
            actual |= dict.fromkeys(group["nodes"], group["reason"])
        assert actual == {name: model.rejection(new_pod, name) for name in model.nodes}

    @invariant()
    def sessions_match_the_model(self) -> None:
        """Compare nodes and pods, and check isolation between clients."""
        for client in CLIENTS:
            model = self.model(client)
            if model is None:
                continue
            self.caller.client = client
            content = self.caller.content(client)
            listed = {entry["name"]: entry["pods"] for entry in content["content"]}
            assert listed.keys() == model.nodes.keys()
            node_by_uid = {entry["uid"]: name for name, pods in listed.items() for entry in pods}
            assert node_by_uid == {uid: target for uid, (_, target) in model.pods.items()}
            assert content["forks"] == len(model.saved)
            assert content["revision"] == model.revision
            self._check_isolation(client)

    def _check_isolation(self, client: str) -> None:
        other = next(name for name in CLIENTS if name != client)
        service = self.caller.service
        assert service.content(other, client, self.caller.now).status == 404
        for lease in service.sessions:
            lease.session.check()


Machine.TestCase.settings = settings(
    max_examples=examples(60), stateful_step_count=60, deadline=None
)
TestSessions = Machine.TestCase


def test_a_revert_restores_what_every_device_holds() -> None:
    caller = SessionCaller()
    caller.open(node("a", *cards(2)), node("b", mig_card()), node("c", card()))
    caller.place(pod("p", gpu=1, gpumem=5000), "a")
    (lease,) = caller.service.sessions
    before = copy.deepcopy(lease.session.device_usage())
    caller.call("fork")
    for name, target in (("q", "a"), ("r", "b"), ("s", "c")):
        assert caller.place(pod(name, gpu=1, gpumem=4000), target)["placed"]
    caller.call("remove", pods=["team/p"])
    caller.call("removeNodes", nodes=["c"])
    changed = lease.session.device_usage()

    caller.call("revert")

    assert changed != before
    assert lease.session.device_usage() == before


def test_queries_and_failed_calls_leave_the_session_unchanged() -> None:
    caller = SessionCaller()
    caller.open(node("a", *cards(2)), node("b", mig_card()))
    caller.place(pod("p", gpu=1, gpumem=5000), "a")
    (lease,) = caller.service.sessions
    before = copy.deepcopy(
        (lease.session.device_usage(), lease.session.pods_by_node(), lease.revision)
    )

    simulate_filter(pod(), node("a", *cards(2)), context=caller.service.context)
    caller.service.filter(b"{")
    caller.evaluate(pod(gpu=9), allocations=True)
    caller.call("evaluate", pods=[{}])
    caller.call("place", pods=[{"pod": pod("q"), "node": "a"}, {"pod": pod("r"), "node": "no"}])
    caller.service.estimate(
        json.dumps({"templates": [{"node": node("t", card())}], "pods": [{"pod": pod()}]}).encode()
    )

    assert (lease.session.device_usage(), lease.session.pods_by_node(), lease.revision) == before
