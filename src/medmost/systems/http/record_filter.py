"""Replace the records in a JSON stream that exceed a limit with placeholders (`domain.placeholders`).

JSON parsers reject or load a document as a whole. This filter makes a page parsable, so that its other
records and the position of the next page can be read. It does not buffer more than one record limit.
"""

import re
from typing import Final

import orjson

from medmost.domain.limits import MAX_DEPTH, MAX_RECORD_BYTES
from medmost.domain.placeholders import HELD, MAX_MEMBER_BYTES, Reason

CHUNK_BYTES: Final = 64 * 1024
_STRING_BODY: Final = rb'[^"\\]*(?:\\.[^"\\]*)*'
_IN_STRING: Final = re.compile(_STRING_BODY, re.DOTALL)
_TO_BRACKET, _TO_BRACKET_OR_COMMA = (
    re.compile(b'%b(?:"%b"%b)*' % (plain, _STRING_BODY, plain), re.DOTALL)
    for plain in (rb'[^"\[\]{}]*', rb'[^"\[\]{},]*')
)


class _Record:
    """The members of the record that is being scanned."""

    def __init__(self, *, validate: bool) -> None:
        self._validate = validate
        self._members: list[bytes] = []
        self._member: bytearray | None = bytearray()  # None if the current member is omitted
        self._size = 0
        self._reason: Reason | None = None
        self.retained_bytes = 0

    def add(self, text: bytes) -> None:
        self._size += len(text)
        if self._size > MAX_RECORD_BYTES:
            self._hold("too_large")
        if self._member is not None:
            self._member += text
            if self._reason is not None and len(self._member) > MAX_MEMBER_BYTES:
                self._member = None

    def omit_member(self, reason: Reason) -> None:
        self._hold(reason)
        self._member = None

    def _hold(self, reason: Reason) -> None:
        if self._reason is None:
            self._reason = reason
            self._members = [member for member in self._members if len(member) <= MAX_MEMBER_BYTES]
            self.retained_bytes = sum(map(len, self._members))

    def end_member(self) -> None:
        if self._validate and self._member is not None:
            try:
                orjson.loads(b"{" + self._member + b"}")
            except orjson.JSONDecodeError:
                self.omit_member("malformed")
        if self._member is not None:
            self._members.append(bytes(self._member))
            self.retained_bytes += len(self._member)
        self._member = bytearray()

    def text(self) -> bytes:
        mark = [] if self._reason is None else [orjson.dumps({HELD: [self._reason, self._size]})[1:-1]]
        return b"{%b}" % b",".join([*self._members, *mark])


class StreamingRecordFilter:
    """An incremental filter for one JSON document.

    Args:
        record_depth: The number of objects and arrays that enclose a record.
        validate: Also omit the members that the parser rejects, such as text with an unpaired surrogate.
    """

    def __init__(self, record_depth: int, *, validate: bool = False) -> None:
        self._record_depth = record_depth
        self._validate = validate
        self._output = bytearray()
        self._record: _Record | None = None
        self._depth = 0
        self._in_string = False
        self._pending = b""  # a backslash at the end of the previous chunk

    @property
    def size(self) -> int:
        """The number of bytes of output so far."""
        return len(self._output) + (0 if self._record is None else self._record.retained_bytes)

    def result(self) -> bytes:
        """Return the output. If the input was truncated, the output is not valid JSON either."""
        return bytes(self._output)

    def feed(self, data: bytes) -> None:
        for start in range(0, len(data), CHUNK_BYTES):
            chunk = self._pending + data[start : start + CHUNK_BYTES]
            self._pending = b""
            position = 0
            while position < len(chunk):
                position = self._scan(chunk, position)

    def _scan(self, chunk: bytes, position: int) -> int:
        """Copy the text up to the next significant character, process it, and return the next position."""
        if self._in_string:
            pattern = _IN_STRING
        else:
            pattern = _TO_BRACKET_OR_COMMA if self._between_members() else _TO_BRACKET
        match = pattern.match(chunk, position)
        assert match is not None  # every pattern matches an empty string
        end = match.end()
        self._write(match[0])
        character = chunk[end : end + 1]
        if character == b'"':
            self._in_string = not self._in_string
            self._write(character)
        elif character == b"\\":
            self._pending = character
        elif character in (b"{", b"["):
            self._open(character)
        elif character:
            self._close(character)
        return end + 1

    def _between_members(self) -> bool:
        return self._record is not None and self._depth == self._record_depth + 1

    def _open(self, bracket: bytes) -> None:
        self._depth += 1
        if bracket == b"{" and self._depth == self._record_depth + 1:
            self._record = _Record(validate=self._validate)
            return
        if self._record is not None and self._depth - self._record_depth > MAX_DEPTH:
            self._record.omit_member("too_deep")
        self._write(bracket)

    def _close(self, character: bytes) -> None:
        """Process a closing bracket, or a comma between the members of a record."""
        if self._record is not None and self._between_members():
            self._record.end_member()
            if character != b",":
                self._output += self._record.text()
                self._record = None
        else:
            self._write(character)
        self._depth -= character != b","

    def _write(self, text: bytes) -> None:
        if self._record is None:
            self._output += text
        else:
            self._record.add(text)


_RECORD_ERRORS: Final = re.compile("depth|recursion|surrogate|infinity", re.IGNORECASE)
"""Parser messages for JSON that has the right syntax. Other errors may be damage in transit."""


def parse_records(body: bytes | memoryview, record_depth: int | None) -> object:
    """Parse JSON. If a record at `record_depth` is too deep or has an illegal value, use a placeholder.

    Raises:
        orjson.JSONDecodeError: The JSON is invalid in another way.
    """
    try:
        return orjson.loads(body)
    except orjson.JSONDecodeError as error:
        if record_depth is None or not _RECORD_ERRORS.search(error.msg):
            raise
    records = StreamingRecordFilter(record_depth, validate=True)
    records.feed(bytes(body))
    return orjson.loads(records.result())
