"""Per-node affinity weights for an incoming pod."""

from springtide.base.selectors import LabelSelectorRequirement, label_selector
from springtide.model.affinity_scores import INCOMING_PODS_MAX, IncomingPod
from springtide.model.ledger import Holding, Ledger
from springtide.model.pod import PodSpec
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints
from springtide.model.pod_label_index import IndexedPod, make_indexed_pod
from springtide.model.preferences import Preferences, PreferredPods
from tests.support.builders.records import node

WEB = IncomingPod(namespace="default", labels=(("app", "web"),), namespace_labels=())
MALFORMED = label_selector(
    {}, [LabelSelectorRequirement(key="a", operator="Exists", values=("x",))]
)


def term(app: str = "web", key: str = "zone") -> AffinityTerm:
    return AffinityTerm(topology_key=key, selector=label_selector({"app": app}))


def indexed(
    *, near: tuple[PreferredPods, ...] = (), away: tuple[PreferredPods, ...] = (),
    required: tuple[AffinityTerm, ...] = (), namespace: str = "default",
) -> IndexedPod:  # fmt: skip
    spec = PodSpec(neighbours=InterPodConstraints(affinity=required))
    preferences = Preferences(near=near, away=away)
    return make_indexed_pod(namespace, (), spec, preferences=preferences)


def ledger_of(*pods: IndexedPod) -> Ledger:
    ledger = Ledger()
    for index, indexed_pod in enumerate(pods):
        ledger.add_node(node(f"node-{index}"))
        ledger.hold(Holding(uid=f"pod-{index}", row=index, indexed_pod=indexed_pod))
    return ledger


def weights_of(ledger: Ledger, incoming: IncomingPod = WEB) -> dict[str, list[list[int]]]:
    weights = ledger.pod_index.affinity_scores.scores(incoming)
    return {key: matrix[:, : ledger.count].tolist() for key, matrix in weights.items()}


def test_result_has_weights_and_term_counts() -> None:
    ledger = ledger_of(
        indexed(near=(PreferredPods(5, term()), PreferredPods(7, term("other")))),
        indexed(away=(PreferredPods(3, term()),), required=(term(),)),
        indexed(near=(PreferredPods(9, term(key="rack")),), namespace="elsewhere"),
    )

    assert weights_of(ledger) == {"zone": [[5, -3, 0], [1, 1, 0], [0, 1, 0]]}


def test_result_tracks_added_and_released_pods() -> None:
    ledger = ledger_of(indexed(near=(PreferredPods(5, term()),)), indexed())
    weights_of(ledger)

    ledger.hold(Holding(uid="new", row=1, indexed_pod=indexed(required=(term(key="rack"),))))
    with_new = weights_of(ledger)
    ledger.release("pod-0")

    assert with_new == {"zone": [[5, 0], [1, 0], [0, 0]], "rack": [[0, 0], [0, 0], [0, 1]]}
    assert weights_of(ledger)["zone"] == [[0, 0], [0, 0], [0, 0]]
    ledger.check()


def test_result_tracks_rows_beyond_the_initial_capacity() -> None:
    ledger = ledger_of(indexed(near=(PreferredPods(5, term()),)))
    weights_of(ledger)

    for index in range(200):
        ledger.add_node(node(f"late-{index}"))
    ledger.hold(Holding(uid="late", row=200, indexed_pod=indexed(near=(PreferredPods(2, term()),))))

    assert weights_of(ledger)["zone"][0] == [5, *[0] * 199, 2]
    ledger.check()


def test_a_malformed_term_voids_its_own_list_only() -> None:
    malformed = AffinityTerm(topology_key="zone", selector=MALFORMED)
    ledger = ledger_of(
        indexed(
            near=(PreferredPods(5, term()), PreferredPods(5, malformed)),
            away=(PreferredPods(3, term()),),
            required=(malformed, term()),
        )
    )

    assert weights_of(ledger) == {"zone": [[-3], [1], [0]]}


def test_result_cache_is_bounded() -> None:
    ledger = ledger_of(indexed(near=(PreferredPods(5, term()),)))
    scores = ledger.pod_index.affinity_scores
    first = scores.scores(WEB)

    for index in range(INCOMING_PODS_MAX):
        scores.scores(IncomingPod(namespace=str(index), labels=(), namespace_labels=()))

    assert scores.scores(WEB) is not first
    assert weights_of(ledger) == {"zone": [[5], [1], [0]]}
