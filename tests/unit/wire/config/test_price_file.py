"""Price files as people and spreadsheets write them."""

from itertools import repeat

import pytest

from springtide.wire.config.price_file import read_price_file
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.source import InputSource

HEADER = "instance_type,price\n"


def read(text, encoding="utf-8"):
    return read_price_file(InputSource("prices.csv", text.encode(encoding)))


@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        (HEADER + "g5.xlarge,0.75", "utf-8"),
        ("Instance Type;Price\r\nG5.xlarge;0,750\r\n;\r\n", "utf-8-sig"),
        ("price\tinstanceType\tnote\r$0.75\t g5.xlarge\u00a0\tagreed, 2026\r", "utf-16"),
        ('Prices for 2026,,\n# agreed\n\ninstance-type,price,\n"g5.xlarge", 0.75 USD,\n', "utf-8"),
        ("sep=;\ninstance_type;price;note\ng5.xlarge;7.5E-01;März\n", "latin-1"),
        ((HEADER + "g5.xlarge,0.75\n") * 2, "utf-8"),
    ],
)
def test_spelling_does_not_change_the_price(text, encoding):
    assert read(text, encoding).by_type == {("g5.xlarge", "on-demand", ""): 0.75}


def test_other_rows_show_that_a_comma_is_decimal():
    assert read("group;price;Remarks\na;1,006;x\nb;2,4;").by_group == {"a": 1.006, "b": 2.4}


def test_rows_name_a_group_or_a_type_with_its_capacity_type_and_region():
    settings = read(
        "group,instance_type,capacity_type,region,price\n"
        "rack-1,,,,0\n,g5.xlarge,SPOT,eu-west-1,0.4\n,g5.xlarge,ON_DEMAND,,1\n"
    )
    assert settings.by_group == {"rack-1": 0}
    assert settings.by_type == {
        ("g5.xlarge", "spot", "eu-west-1"): 0.4,
        ("g5.xlarge", "on-demand", ""): 1,
    }


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("g5.xlarge,1\n", "line 1: the file is not a CSV table of prices; start the table with"),
        ("g5.xlarge: 1\n", "line 1: the file is not a CSV table"),
        (HEADER, "line 1: the table has no prices"),
        ("\ninstance_type,prices\n", 'line 2: unknown column "prices" (did you mean "price"?)'),
        ("instance_type,price,lifecycle\na,1,spot", 'line 1: unknown column "lifecycle"'),
        ("instance_type,region\na,b", "line 1: a column is missing"),
        ("instance_type,price,Price\na,1,2", 'line 1: the column "price" is repeated'),
        (HEADER + "a,1\n\nb,\n", 'line 4: price: "" is not a price'),
        *(
            (f"{HEADER}a,{price}", f'line 2: price: "{price}" is not a price')
            for price in ("-1", "nan", "inf", "1e999", "€1", "1.2.3", "1/month")
        ),
        (HEADER + "a,1,5", 'line 2: "5" is in no named column'),
        (HEADER + "a", "line 2: the row has fewer cells"),
        (HEADER + 'a,"1,006"', 'line 2: price: "1,006" is ambiguous; write 1.006 or 1006'),
        (HEADER + "a,1\nA,2", "line 3: price: line 2 gives the same nodes the price 1"),
        (HEADER + "g5.*,1", 'line 2: instance_type: "g5.*" is not an instance type'),
        ("group,region,price\na,eastus,1", "line 2: group: a group has one price"),
        ("instance_type,price,capacity_type\na,1,cheap", "use on-demand, spot or reserved"),
        ('instance_type,price,note\na,1,"open\nb,2,\n', "line 2: a quote is not closed"),
    ],
)
def test_malformed_file_is_rejected_with_its_line(text, message):
    with pytest.raises(InvalidDocumentError, match=r"^prices\.csv, line") as raised:
        read(text)
    assert message in str(raised.value)


@pytest.mark.parametrize(
    ("start", "part", "message"),
    [
        ("account,usage,cost\n", "1,2,3\n", "line 1: the file is not a CSV table"),
        pytest.param("x" * (1 << 20), HEADER, "the first 1 MiB has no CSV table", id="late"),
        ("account,region,cost\n", "1,2,3\n", 'line 1: unknown column "account"'),
        (HEADER + "a,1\n", "b,free\n", 'line 3: price: "free" is not a price'),
        (HEADER, "a,", "line 2: the row is longer than 1,048,576 characters"),
        (HEADER, '"a\n",', "line 2: the row is longer than 1,048,576 characters"),
    ],
)
def test_long_file_is_not_read_beyond_its_first_bad_row(start, part, message):
    rest = repeat(part.encode() * 100_000, 1000)

    with pytest.raises(InvalidDocumentError, match=message):
        read_price_file(InputSource("prices.csv", start.encode(), rest=rest))
    assert len(list(rest)) > 990


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_parts_may_end_inside_a_character_or_a_line_end(encoding):
    start = "group,price\r\n"
    data = (start + "größe,1\r\nb,2\r\n").encode(encoding)
    size = len(start.encode(encoding))
    rest = (bytes([byte]) for byte in data[size:])

    settings = read_price_file(InputSource("prices.csv", data[:size], rest=rest))

    assert settings.by_group == {"größe": 1, "b": 2}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "text",
    [
        HEADER + "\n" * 300_000 + "a,1",
        HEADER + "a,1" + "," * 16_384,
        "x,y\n" * 500 + HEADER + "a,1",
    ],
    ids=["many lines", "wide row", "late header"],
)
def test_the_shape_of_a_table_has_no_limit(text):
    assert read(text).by_type == {("a", "on-demand", ""): 1}
