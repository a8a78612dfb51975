"""Input beyond a limit is rejected with the cause, under a memory and time cap."""

import gzip
import struct
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest
import xlsxwriter

from medmost.domain import limits
from medmost.domain.limits import MAX_TABLE_BYTES, MAX_TABLE_ROWS, MB
from medmost.features.citizens.links.consent_file import read_consents
from support.capped import read_capped

Writer = Callable[[Path], object]
HEADER = b"oid;policy_number;consent\n"
ROW = "1000000001;7756410834123450;согласие № 17\n".encode()
SHEET = "xl/worksheets/sheet1.xml"


def content(*parts: tuple[bytes, int]) -> Writer:
    """Return a writer for a file that consists of repeated parts."""
    return lambda file: file.write_bytes(b"".join(part * times for part, times in parts))


def sparse(start: bytes, size: int, suffix: bytes = b"") -> Writer:
    def write(file: Path) -> None:
        with file.open("wb") as stream:
            stream.write(start)
            stream.seek(size)
            stream.write(suffix or b"\n")

    return write


def workbook(cells: dict[tuple[int, int], str]) -> Writer:
    def write(file: Path) -> None:
        with xlsxwriter.Workbook(file) as book:
            sheet = book.add_worksheet()
            sheet.write_row(0, 0, ["oid", "policy_number", "consent"])
            for (row, column), text in cells.items():
                sheet.write(row, column, text)

    return write


def zip_bomb(file: Path) -> None:
    """Write an archive whose directory declares 100 bytes for a member of more than the limit."""
    size = MAX_TABLE_BYTES + MB
    with (
        zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive,
        archive.open(SHEET, "w") as member,
    ):
        for _ in range(size // MB):
            member.write(bytes(MB))
    file.write_bytes(file.read_bytes().replace(struct.pack("<I", size), struct.pack("<I", 100)))


def repeated_ods(file: Path) -> None:
    cell = '<t:table-cell t:number-columns-repeated="10000" o:value-type="float" o:value="1"/>'
    table = (
        f'<t:table t:name="a"><t:table-row t:number-rows-repeated="1000000">{cell}</t:table-row></t:table>'
    )
    with zipfile.ZipFile(file, "w") as archive:
        archive.writestr("content.xml", f'<o:document xmlns:o="urn:o" xmlns:t="urn:t">{table}</o:document>')


def aliases(first: str, depth: int) -> Writer:
    lines = [f"a{n + 1}: &a{n + 1} [{', '.join([f'*a{n}'] * 10)}]" for n in range(depth)]
    return content(("\n".join([f"a0: &a0 {first}", *lines]).encode(), 1))


CASES: dict[str, tuple[str, Writer, str]] = {
    "large.csv": ("consents", sparse(HEADER, MAX_TABLE_BYTES), "larger than the limit of 500 MB"),
    "rows.csv": ("consents", content((HEADER, 1), (b"1;2;3\n", MAX_TABLE_ROWS)), "more than 5000000 rows"),
    "header.csv": ("consents", content((b"oid;a;b\n", 1), (ROW, 2_000_000)), "policy_number is missing"),
    "valid.csv": ("consents", content((HEADER, 1), (ROW, 300_000)), "300000 rows"),
    "line.csv": ("consents", content((HEADER, 1), (b"x", 11 * MB)), "line 2: the line is longer than"),
    "columns.csv": ("consents", content((HEADER, 1), (b"x;", 20_000)), "more than 16384 columns"),
    "quotes.csv": ("consents", content((HEADER, 1), (b'a";"b\n', 50_000)), "too many unclosed quotes"),
    "bomb.xlsx": ("consents", zip_bomb, "unpacked workbook is larger than 500 MB"),
    "corner.xlsx": ("consents", workbook({(1_048_575, 16_383): "x"}), "a sheet is 1048576 × 16384"),
    "strings.xlsx": (
        "consents",
        workbook(dict.fromkeys(((row, 0) for row in range(1, 20_000)), "x" * 32_000)),
        "unpacked workbook is larger than 500 MB",
    ),
    "repeated.ods": ("consents", repeated_ods, "more than 20000000 cells"),
    "large.yaml": ("yaml", sparse(b"a: b", 11 * MB), "larger than the limit of 10 MB"),
    "flow.yaml": ("yaml", content((b"a: ", 1), (b"[", 100_000), (b"]", 100_000)), "maximum nesting depth"),
    "short-flow.yaml": ("yaml", content((b"a: ", 1), (b"[", 100), (b"]", 100)), "more than 12 levels"),
    "block.yaml": ("yaml", content((b"a:\n", 1), (b"- ", 100_000)), "more than 12 levels"),
    "values.yaml": ("yaml", content((b"a: [", 1), (b"1,", 4_000_000), (b"]", 1)), "more than 50000 values"),
    "aliases.yaml": ("yaml", aliases("x", 10), "more than 50000 values"),
    "text.yaml": ("yaml", aliases("x" * 100_000, 4), "larger than 10 MB after its aliases"),
    "number.yaml": ("yaml", content((b"a: ", 1), (b"9", 100_000)), "must be quoted"),
    "large.toml": ("toml", sparse(b"a = 1", 11 * MB), "larger than the limit of 10 MB"),
    "deep.toml": ("toml", content((b"a = ", 1), (b"[", 100_000)), "more than 100 levels"),
    "large.json": ("dictionary", sparse(b"[", MAX_TABLE_BYTES), "larger than the limit of 500 MB"),
    "deep.json": ("dictionary", content((b"[", 900), (b"]", 900)), "more than 100 levels"),
    "page.json": (
        "page",
        sparse(b'[{"file":"', 260 * MB, b'","id":7},{"id":8}]'),
        '[{"id":7,"medmost:held":["too_large",272629765]},{"id":8}]',
    ),
    "deep.xml": ("soap", content((b"<a>", 100_000), (b"</a>", 100_000)), "more than 256 levels"),
    "tags.xml": (
        "soap",
        content((gzip.compress(b"<a>" + b"<b/>" * 4_000_000, 1), 1)),
        "more than 1000000 tags",
    ),
    "bomb.xml": ("soap", content((gzip.compress(bytes(17 * MB), 1), 1)), "expands to more than 16 MB"),
}


@pytest.mark.slow
def test_input_beyond_a_limit_is_rejected_with_the_cause(tmp_path: Path) -> None:
    for name, (_, write, _) in CASES.items():
        write(tmp_path / name)
    results = read_capped([(reader, tmp_path / name) for name, (reader, _, _) in CASES.items()])
    for name in CASES:
        (tmp_path / name).unlink()
    results_by_case = dict(zip(CASES, results, strict=False))
    assert {
        name: results_by_case.get(name)
        for name, case in CASES.items()
        if case[2] not in results_by_case.get(name, "")
    } == {}


def test_rows_of_a_long_list_retain_their_order(tmp_path: Path) -> None:
    file = tmp_path / "list.csv"
    file.write_bytes(HEADER + b"".join(b"%d;2;3\n" % number for number in range(2500)))
    rows = read_consents(file).rows
    assert [row["oid"] for row in rows] == [*map(str, range(2500))]
    assert (len(rows), rows[1000]["line"], rows[-1]["line"]) == (2500, 1002, 2501)


def test_table_that_starts_far_from_the_corner_has_the_right_lines(tmp_path: Path) -> None:
    with xlsxwriter.Workbook(tmp_path / "list.xlsx") as book:
        sheet = book.add_worksheet()
        sheet.write_row(4, 3, ["oid", "policy_number", "consent"])
        sheet.write_row(6, 3, ["1", "2"])
        sheet.write_formula(6, 5, "=1/0", None, "#DIV/0!")
        book.add_worksheet()
    (row,) = read_consents(tmp_path / "list.xlsx").rows
    assert (row["line"], row["oid"], row["consent"]) == (7, "1", {"text": "#DIV/0!"})


def test_every_limit_is_described() -> None:
    source = Path(limits.__file__).read_text().partition("LIMITS: Final")[2]
    assert [name for name in vars(limits) if name.startswith("MAX_") and f"{name}," not in source] == []
