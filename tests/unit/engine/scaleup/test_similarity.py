"""Node group similarity beyond the upstream cases, especially devices."""

from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.device import Device
from tests.support.builders.records import card, cards, node, pod
from tests.support.harness.estimator import template


def template_with(*, used_cpu: str = "", devices: tuple[Device, ...] = ()) -> NodeTemplate:
    pods = [pod("agent", cpu=used_cpu)] if used_cpu else []
    return template(node(cpu=4), pods=pods, devices=devices)


def are_similar(first: NodeTemplate, second: NodeTemplate) -> bool:
    result = GroupSimilarity().is_similar(first, second)
    assert result == GroupSimilarity().is_similar(second, first)
    return result


def test_equal_templates_are_similar() -> None:
    assert are_similar(template_with(), template_with())


def test_templates_with_different_free_resources_are_not_similar() -> None:
    assert not are_similar(template_with(used_cpu="500m"), template_with(used_cpu="1500m"))


def test_resource_used_on_only_one_template_makes_them_dissimilar() -> None:
    agent = pod("agent", others={"example.com/dongle": 1})
    base = node(others={"example.com/dongle": 4})

    assert not are_similar(template(base), template(base, pods=[agent]))


def test_different_card_size_model_or_count_makes_templates_dissimilar() -> None:
    plain = template_with(devices=cards(2))

    assert not are_similar(plain, template_with(devices=cards(2, memory=40960)))
    assert not are_similar(plain, template_with(devices=(card(), card(model="NVIDIA-L4"))))
    assert not are_similar(plain, template_with(devices=cards(1)))
    assert not are_similar(plain, template_with())


def test_ids_health_and_order_of_cards_do_not_count() -> None:
    first = template_with(devices=(card("a", memory=1), card("b", memory=2)))
    second = template_with(devices=(card("c", memory=2, is_healthy=False), card("d", memory=1)))

    assert are_similar(first, second)
