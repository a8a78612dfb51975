"""The header decoder and the full decoder read every path alike, including names that contain periods."""

import msgspec
import orjson
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.record import Side
from medmost.systems.adapter.definition.language import Changed, Record, SystemFile, Version
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.record import RecordForm
from medmost.systems.adapter.record_headers import RecordHeaderReader
from medmost.systems.http.client import SystemResponse


@st.composite
def path_and_document(draw):
    """Return a path, and a document in which each of its periods is either nesting or part of a name."""
    names = draw(st.lists(st.sampled_from(["a", "@odata", "далее", "next"]), min_size=1, max_size=4))
    selector, value = draw(
        st.sampled_from([("", "7"), ("[1]", ["6", "7"]), ("[rel=next].href", [{"rel": "next", "href": "7"}])])
    )
    key = names[-1]
    for name in reversed(names[:-1]):
        if draw(st.booleans()):
            key = f"{name}.{key}"
        else:
            key, value = name, {key: value}
    return ".".join(names) + selector, {key: value}


def header_reader(*, version: str = "version", **list_keys) -> RecordHeaderReader:
    file = msgspec.to_builtins(shipped("emias"))
    file["record"]["version"] = {"at": version}
    file["list"] |= list_keys
    return RecordHeaderReader(msgspec.convert(file, SystemFile))


def response(body) -> SystemResponse:
    return SystemResponse(Side.EMIAS, 200, {}, orjson.dumps(body))


@given(path_and_document(), st.sampled_from(["at", "total", "size", "count", "more"]))
def test_both_decoders_find_the_same_value(case, keyword) -> None:
    path, doc = case
    reader = header_reader(version=path, pages={"by": "link", keyword: path})
    page, __, (header,), __ = reader.page(response(doc | {"items": [doc]}))
    assert (path_reader(path)(doc), path_reader(path)(page), reader.reader_at(path)(header)) == ("7",) * 3


def test_a_path_into_the_rows_needs_the_full_decoder() -> None:
    body = response({"items": [{"next": "7", "resource": {"draft": True}}]})
    assert header_reader(pages={"by": "token", "at": "items[0].next"}).page(body) is None
    assert header_reader(record="resource", skip="resource.draft").page(body) is None


def test_metadata_with_a_period_in_its_name_is_not_sent_back() -> None:
    record = Record(id="id", version=Version(at="row.version"), changed=Changed(at="@meta.saved"))
    doc = {"id": "1", "row.version": 3, "@meta.saved": "2026-01-01", "phone": "1"}
    assert RecordForm(Side.EMIAS, record).changed(doc, "1", 3) == {"phone": "1"}
    sending = RecordForm(Side.EMIAS, msgspec.structs.replace(record, sent=("version",)))
    assert sending.changed(doc, "1", 4) == {"phone": "1", "row.version": 4}
