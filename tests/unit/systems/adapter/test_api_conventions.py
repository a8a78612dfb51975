"""Tests for common API conventions that need little or no configuration."""

import base64
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest

from medmost.domain.record import Side
from medmost.systems.adapter.auth import constant_header
from medmost.systems.adapter.definition.language import Changed, Login, Record, Version
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.record import RecordForm
from medmost.systems.error_mapping import seconds_until_reset
from medmost.systems.http.client import _quote_path
from medmost.systems.settings import EmiasSettings


@pytest.mark.parametrize(
    ("path", "doc"),
    [
        ("odata.error.code", {"odata.error": {"code": 9}}),
        ("odata.error.code", {"odata": {"error": {"code": 9}}}),
        ("@odata.etag", {"@odata.etag": 9}),
        ("a.b.c", {"a": {"x": 1}, "a.b": {"c": 9}}),
    ],
)
def test_names_may_contain_dots(path: str, doc: dict[str, Any]) -> None:
    assert path_reader(path)(doc) == 9
    assert path_reader(path)({"odata.other": 1}) is None


@pytest.mark.parametrize(("name", "sent"), [("medmost", b"medmost:key"), ("", b"key:")])
def test_key_without_client_id_is_sent_as_username(name: str, sent: bytes) -> None:
    settings = msgspec.convert(
        {
            "base_url": "http://127.0.0.1:9",
            "client_id": name,
            "client_secret": "key",
            "api_key": "",
            "webhook_secret": "",
            "environment": "stand",
        },
        EmiasSettings,
    )
    header = constant_header(Login(by="basic"), settings)["Authorization"]
    assert base64.b64decode(header.removeprefix("Basic ")) == sent


def test_timestamp_used_as_version_is_sent_back() -> None:
    record = Record(
        id="id",
        version=Version(at="modified", order="time"),
        changed=Changed(at="modified"),
        sent=("version",),
    )
    doc = {"id": "7", "modified": "2026-12-24T10:00:00+03:00", "name": "А"}
    form = RecordForm(Side.EMIAS, record)
    assert form.changed(doc, "7", 1) == {"modified": "2026-12-24T10:00:00+03:00", "name": "А"}
    assert form.created(doc, None) == {"name": "А"}


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("30", 30.0),
        ("1798106430", 30.0),
        ("1798106405500", 5.5),
        ("1798106300", 0.0),
        ("9999999999", 3600.0),
        ("soon", None),
        (None, None),
    ],
)
def test_rate_limit_reset_is_converted_to_delay(header: str | None, seconds: float | None) -> None:
    """X-RateLimit-Reset can be either a timestamp or a number of seconds."""
    now = datetime(2026, 12, 24, 10, tzinfo=UTC)
    assert seconds_until_reset(header, now) == seconds


def test_path_is_quoted_once() -> None:
    assert _quote_path("/Patient Appointment/a%2Fb?$top=1") == "/Patient%20Appointment/a%2Fb?$top=1"
    assert _quote_path("/Каталог(guid'1')") == "/%D0%9A%D0%B0%D1%82%D0%B0%D0%BB%D0%BE%D0%B3(guid'1')"
