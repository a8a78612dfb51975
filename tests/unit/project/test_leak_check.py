"""Tests that the personal data check, which ends every flow and fault run, detects planted leaks."""

import asyncio
import os
import sqlite3
from contextlib import closing
from pathlib import Path

import msgspec
import pytest
from tools.ports import free_port

from chaos.proxy import Proxy
from medmost.queue.contract import SCHEMA_VERSION, _Envelope
from support.leak_check import PersonalData, Stream

pytestmark = pytest.mark.slow

ANNA = {
    "policy_number": "7756410834123459",
    "snils": "112-233-445 95",
    "phone": "+79991765432",
    "email": "a.vorobyova@klyuv.example",
}
KNOWN_PEOPLE = PersonalData([ANNA])


@pytest.mark.parametrize(
    "text",
    [
        "{7756410834123459}",
        "7756 4108 3412 3459",
        "11223344595",
        "112-233-445-95",
        "+7(999)176-54-32",
        "89991765432",
        "to=a.vorobyova@klyuv.example&",
    ],
)
def test_personal_data_is_detected_in_common_formats(text: str) -> None:
    data = os.urandom(5000) + b" " + text.encode() + b" " + os.urandom(5000)
    assert len(KNOWN_PEOPLE.found_in(data)) == 1
    assert KNOWN_PEOPLE.found_in(os.urandom(100_000)) == set()


def test_leak_is_detected_in_every_file_type(tmp_path: Path) -> None:
    """Cover a database's write-ahead log, a backup, a log, and audit data that spilled to disk."""
    log = tmp_path / "medmost.log"
    spilled = tmp_path / "medmost-audit-1" / "duckdb_temp_storage"
    log.write_text('{"event": "written", "phone": "+79991765432"}\n')
    spilled.parent.mkdir()
    spilled.write_bytes(os.urandom(999) + b"\x107756410834123459" + os.urandom(999))
    with closing(sqlite3.connect(tmp_path / "state.db")) as state:
        state.execute("PRAGMA journal_mode = wal")
        state.execute("CREATE TABLE journal (entry TEXT)")
        state.execute('INSERT INTO journal VALUES (\'{"act":"merge","of":"11223344595"}\')')
        state.commit()
        with closing(sqlite3.connect(tmp_path / "copy.db")) as copy:
            state.backup(copy)
        leaks = KNOWN_PEOPLE.found_under(tmp_path)
    assert set(leaks) == {"medmost.log", "duckdb_temp_storage", "state.db-wal", "copy.db"}


async def test_leak_is_detected_in_broker_traffic() -> None:
    """Detect a number even if it is split across two network reads."""
    stream = Stream(KNOWN_PEOPLE)
    port = free_port()

    async def discard(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read()
        writer.close()

    server = await asyncio.start_server(discard, "127.0.0.1", 0)
    async with server, Proxy(at=port, to=server.sockets[0].getsockname()[1]) as proxy:
        proxy.on_data = stream.feed
        _, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(msgspec.json.encode(_Envelope(SCHEMA_VERSION, [17, 10**9])))
        await writer.drain()
        await asyncio.sleep(0.05)
        assert stream.found == set()
        message = msgspec.json.encode(_Envelope(SCHEMA_VERSION, [int(ANNA["policy_number"])]))
        for part in (message[:20], message[20:]):
            writer.write(part)
            await writer.drain()
            await asyncio.sleep(0.05)
        writer.close()
        await writer.wait_closed()
    assert stream.found == {ANNA["policy_number"]}
