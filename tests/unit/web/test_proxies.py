"""`X-Forwarded-For` is believed only as far as trusted proxies wrote it."""

from types import SimpleNamespace
from typing import Any

import pytest
from litestar.datastructures import Headers
from structlog.testing import capture_logs

from medmost.web.guards import client_address
from medmost.web.proxies import TrustedProxies


@pytest.mark.parametrize(
    ("peer", "header", "client"),
    [
        ("203.0.113.5", "10.1.2.7", "203.0.113.5"),
        ("127.0.0.2", "10.1.2.7", "127.0.0.2"),
        ("127.0.0.1", "", "127.0.0.1"),
        ("127.0.0.1", "10.1.2.7, 203.0.113.5", "203.0.113.5"),
        ("::ffff:127.0.0.1", "10.1.2.7, 203.0.113.5, 172.18.0.1", "203.0.113.5"),
        ("127.0.0.1", "10.1.2.7, unknown", "unknown"),
    ],
)
def test_client_is_the_nearest_untrusted_address(peer: str, header: str, client: str) -> None:
    assert TrustedProxies(["127.0.0.1", "172.18.0.0/16"]).client_address(peer, header) == client


def test_empty_list_trusts_no_peer_and_reports_each_once() -> None:
    proxies = TrustedProxies([])
    with capture_logs() as lines:
        assert {proxies.client_address("127.0.0.1", "10.1.2.7") for _ in range(3)} == {"127.0.0.1"}
    assert [line["setting"] for line in lines] == ["console.trusted_proxies"]


@pytest.mark.parametrize("secure", [True, False])
def test_trusted_proxy_is_believed_with_and_without_https(secure: bool) -> None:
    """Otherwise, every caller behind a local proxy would pass the default allowlist as 127.0.0.1."""
    request: Any = SimpleNamespace(
        app=SimpleNamespace(
            state=SimpleNamespace(proxies=TrustedProxies(), auth=SimpleNamespace(secure=secure))
        ),
        headers=Headers({"x-forwarded-for": "203.0.113.5"}),
        client=SimpleNamespace(host="127.0.0.1"),
    )
    assert client_address(request) == "203.0.113.5"
