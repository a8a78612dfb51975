"""A list is read completely, or the cycle fails and its lower bound stays."""

from types import SimpleNamespace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from multidict import CIMultiDict

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import Side
from medmost.features.setup.checks import clinic_api
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.systems.adapter.paging.links import next_link
from medmost.systems.http.transport import HttpResponse
from support.fakes.paged_api import START, PagedApi

pytestmark = pytest.mark.slow

METHODS = [
    *((by, style) for by in ("link", "token") for style in ("page", "offset", "encoded", "keyset")),
    ("border", "page"),
    ("border", "offset"),
]


class Reader:
    """A consumer that stores each page with its cursor, as polling does."""

    def __init__(self, system):
        self.system = system
        self.cursor = None
        self.versions = {}
        self.warnings = []

    async def cycle(self, max_pages=None):
        async for page in self.system.changes("policy", self.cursor):
            self.cursor = page.cursor
            self.warnings += [page.warning] if page.warning else []
            for record in page.observations:
                self.versions[int(record.ref)] = max(record.version, self.versions.get(int(record.ref), 0))
            if max_pages is not None and (max_pages := max_pages - 1) == 0:
                break
        return self.versions.keys()


@pytest.mark.parametrize(("by", "style"), [*METHODS, ("whole", "offset")])
@settings(max_examples=30, deadline=None)
@given(
    times=st.lists(st.integers(0, 8), min_size=4, max_size=24),
    size=st.integers(2, 5),
    by_time=st.booleans(),
    has_total=st.booleans(),
    is_capped=st.booleans(),
    interrupted_after=st.none() | st.integers(1, 4),
    first_change=st.integers(2, 6),
    changes=st.lists(st.lists(st.tuples(st.booleans(), st.integers(98, 150)), max_size=4), max_size=4),
)
async def test_no_record_is_lost_while_the_list_changes(
    by, style, times, size, by_time, has_total, is_capped, interrupted_after, first_change, changes
):
    """Rows are deleted, edited and inserted anywhere, before every third request."""
    cap = size + 1 if is_capped and by != "whole" else 1000
    api = PagedApi(times, style=style, by_time=by_time, cap=cap, total_at="n" if has_total else None)

    def change(number):
        step, remainder = divmod(number - first_change, 3)
        for deletes, id_ in changes[step] if not remainder and 0 <= step < len(changes) else ():
            api.rows.pop(id_ - id_ % 2, None) if deletes else api.save(id_)

    api.before_call = change
    reader = Reader(api.connect(by, 50 if cap < 1000 else size, **({"total": "n"} if has_total else {})))
    for attempt in range(4):
        try:
            await reader.cycle(interrupted_after if attempt == 0 else None)
        except MedmostError:
            assert attempt < 3
    api.before_call = lambda _: None
    await reader.cycle()
    assert {id_: reader.versions.get(id_) for id_ in api.rows} == {
        id_: version for id_, (_, version) in api.rows.items()
    }


@pytest.mark.parametrize(("by", "style"), METHODS[:8])
@pytest.mark.parametrize("by_time", [False, True])
@pytest.mark.parametrize("count", [7, 10, 25, 30])
@pytest.mark.parametrize("declared", [{}, {"total": "count"}, {"stable": True}])
async def test_a_quiet_list_costs_at_most_one_more_call(by, style, by_time, count, declared):
    api = PagedApi(range(count), style=style, by_time=by_time, total_at="count")
    assert await Reader(api.connect(by, 10, **declared)).cycle() == api.rows.keys()
    assert api.calls <= -(-count // 10) + (not declared)


@pytest.mark.parametrize("by_time", [False, True])
@pytest.mark.parametrize(("declared", "calls"), [({}, 2), ({"total": "count"}, 1)])
async def test_a_short_page_is_confirmed_by_one_call(by_time, declared, calls):
    api = PagedApi(range(7), by_time=by_time, total_at="count")
    assert await Reader(api.connect("border", **declared)).cycle() == api.rows.keys()
    assert api.calls == calls


@pytest.mark.parametrize("by", ["link", "token", "whole"])
async def test_a_list_that_ends_before_its_total_fails_in_every_cycle(by):
    api = PagedApi(range(25), cap=10, total_at="count")
    reader = Reader(api.connect(by, total="count", **({} if by == "whole" else {"at": "next_page"})))
    for _ in range(2):
        with pytest.raises(Transient, match=r"MM-SYS-PAGE.*10 of 25"):
            await reader.cycle()
        assert len(reader.versions) == 10, "the rows that were read are delivered"
    reader.system = api.connect("link")
    assert await reader.cycle() == api.rows.keys()


async def test_a_list_without_pages_that_announces_more_delivers_its_rows_and_fails():
    reader = Reader(PagedApi(range(25), cap=10).connect("whole", more="token"))
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await reader.cycle()
    assert (len(reader.versions), reader.cursor) == (10, {})


@pytest.mark.parametrize("by", ["link", "token", "whole"])
@pytest.mark.parametrize("hidden", [0, 1])
async def test_an_undeclared_total_only_causes_a_warning(by, hidden):
    api = PagedApi(range(25), total_at="total")
    api.count = lambda matching: matching + hidden
    reader = Reader(api.connect(by, **({} if by == "whole" else {"at": "next_page"})))
    assert await reader.cycle() == api.rows.keys()
    assert ["count 26" in warning.en for warning in reader.warnings] == [True] * hidden


@pytest.mark.parametrize(("by", "style"), [*METHODS, ("whole", "offset")])
@pytest.mark.parametrize("by_time", [False, True])
async def test_a_total_that_ignores_the_filter_is_not_applied_to_changes(by, style, by_time):
    api = PagedApi(range(25), style=style, by_time=by_time, total_at="n")
    api.count = lambda _: len(api.rows)
    reader = Reader(api.connect(by, 10, total="n"))
    assert await reader.cycle() == api.rows.keys()
    for id_ in (100, 102):
        api.save(id_)
        await reader.cycle()
        assert reader.versions[id_] == api.rows[id_][1]
    assert "regardless of the filter" in reader.warnings[-1].en


async def test_the_full_list_must_still_reach_a_total_that_ignores_the_filter():
    api = PagedApi(range(25), cap=10, total_at="n")
    api.count = lambda _: len(api.rows)
    with pytest.raises(Transient, match="10 of 25"):
        await Reader(api.connect("link", at="wrong", total="n")).cycle()


async def test_a_list_of_changes_that_ends_before_a_correct_total_fails():
    api = PagedApi(range(25), cap=10, total_at="n")
    system = api.connect("link", at="wrong", total="n")
    reader = Reader(system)
    reader.cursor = system.position_at(START)
    with pytest.raises(Transient, match="10 of 25"):
        await reader.cycle()
    assert not reader.warnings


async def test_a_list_whose_rows_also_ignore_the_filter_must_reach_its_total():
    class UnfilteredApi(PagedApi):
        async def __call__(self, request):
            return await super().__call__(SimpleNamespace(url=request.url.replace("since=", "ignored=")))

    system = UnfilteredApi(range(25), cap=10, total_at="n").connect("link", at="wrong", total="n")
    reader = Reader(system)
    reader.cursor = system.position_at(START)
    with pytest.raises(Transient, match="10 of 25"):
        await reader.cycle()


@pytest.mark.parametrize(
    ("declared", "count", "expected"),
    [
        ({}, lambda matching: matching, []),
        ({}, lambda matching: matching + 1, ["appears to count 26"]),
        ({"total": "total"}, lambda matching: matching, []),
        ({"total": "total"}, lambda _: 25, ["regardless of the filter"]),
    ],
)
async def test_check_reports_a_doubtful_total(monkeypatch, declared, count, expected):
    api = PagedApi(range(25), total_at="total")
    api.count = count
    system = api.connect("whole", **declared)
    monkeypatch.setattr(clinic_api, "systems_of", lambda _: {Side.EMIAS: system.definition})
    clock = SimpleNamespace(now=lambda: START.timestamp() + api.now)
    context = SimpleNamespace(mappings=["policy"], clock=clock)
    app = SimpleNamespace(config=None, systems={Side.EMIAS: system}, context=context)
    findings = FindingsBuilder(Side.EMIAS)
    await clinic_api._check_totals(findings, app)
    for finding, text in zip(findings.findings, expected, strict=True):
        assert (finding.code, finding.severity, text in finding.en) == ("MM-CHECK-TOTAL", "warning", True)


async def test_a_flag_for_more_pages_needs_a_token():
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await Reader(PagedApi(range(25), cap=10).connect("link", at="wrong", more="token")).cycle()


@pytest.mark.parametrize("declared", [{"at": "wrong"}, {"more": "wrong"}, {"total": "wrong", "at": "wrong"}])
async def test_a_sorted_list_is_complete_despite_a_wrong_path(declared):
    api = PagedApi(range(25), by_time=True, cap=10)
    assert await Reader(api.connect("link", **declared)).cycle() == api.rows.keys()


@pytest.mark.parametrize("times", [range(25), [0] * 25])
@pytest.mark.parametrize("by_time", [False, True])
@pytest.mark.parametrize("cap", [4, 100])
@pytest.mark.parametrize("declared", [{}, {"total": "n"}])
async def test_a_size_that_limits_the_entire_result_loses_nothing(times, by_time, cap, declared):
    api = PagedApi(times, style="offset", by_time=by_time, cap=cap, total_at="n", top=True)
    assert await Reader(api.connect("link", 10, **declared)).cycle() == api.rows.keys()


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        ('</a>; rel="last next"', "/a"),
        ("</a>;rel=NEXT", "/a"),
        ('</a>; title="x, y; rel=next"; rel=prev, </b?c=1,2>; REL = next', "/b?c=1,2"),
        ('</a>; rel="nextish", </b>; rel=prev; rel=next', None),
    ],
)
def test_link_headers_follow_rfc_8288(header, expected):
    assert next_link(header) == expected


async def test_every_line_of_a_link_header_is_read():
    class TwoLines(PagedApi):
        async def __call__(self, request):
            response = await super().__call__(request)
            headers = CIMultiDict(response.headers, Link='</rows>; rel="first"')
            if "at=" not in request.url:
                headers.add("Link", '<rows?at=2>; rel="next"')
            return HttpResponse(200, headers, response.body)

    api = TwoLines(range(15), cap=10)
    assert await Reader(api.connect("link", at="header Link")).cycle() == api.rows.keys()


@pytest.mark.parametrize(
    "address", ["/api/rows/17/", "http://clinic.invalid/rows/17/?a=b/c", "Rows(17)", "/odata/Rows(ID='17')"]
)
def test_the_id_is_found_in_a_url(address):
    assert PagedApi([]).connect("link")._requests.ref_in(address) == "17"
