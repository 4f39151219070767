import pytest
from msgspec.structs import replace

from springtide.model.problem import InputProblem


@pytest.mark.parametrize(
    "finding",
    [
        "it has no runtime",
        'it reports "0/1 nodes are available. preemption: not helpful."',
        'it reports "webhook "a" says: "no. Never". Ask."',
        'it selects "", and reports "no. "',
    ],
)
def test_a_finding_is_the_first_sentence_with_its_whole_quotation(finding):
    problem = InputProblem(source="", object="", message=f'{finding}. Pass "it". Or wait.')

    assert problem.finding == finding


def test_a_remedy_ends_the_message_and_is_no_part_of_the_finding():
    problem = InputProblem(source="", object="", message='it says "5" disk. No".', remedy="Wait.")

    assert replace(problem, source="file").message == 'it says "5" disk. No". Wait.'
    assert problem.finding == 'it says "5" disk. No"'
