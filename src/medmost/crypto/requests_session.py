"""Sessions of the `requests` library that verify certificates as `tls.client_context` does."""

import ssl
from typing import Any

import requests
from requests.adapters import HTTPAdapter

from medmost.crypto.tls import VERIFY_FLAGS, trust_machine


def open_session(ca: str = "") -> requests.Session:
    """Return a session that trusts the CAs in the file `ca`, or else those of the machine."""
    session = requests.Session()
    session.trust_env = False  # ignore proxies, .netrc and the library's own variables for CA bundles
    session.verify = ca or True
    session.mount("https://", _Adapter())
    return session


class _Adapter(HTTPAdapter):
    def build_connection_pool_key_attributes(
        self, request: requests.PreparedRequest, verify: Any, cert: Any = None
    ) -> Any:
        host, options = super().build_connection_pool_key_attributes(request, verify, cert)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.verify_flags = VERIFY_FLAGS
        return host, {**options, "ssl_context": trust_machine(context) if verify is True else context}
