"""Addresses with a name and password in them: of the state's server and of the broker."""

from __future__ import annotations

from urllib.parse import SplitResult, quote, urlsplit


def parts_of(address: str) -> SplitResult:
    """Divides an address. One that cannot be divided, as with a single ``[``, has no parts at all."""
    try:
        return urlsplit(address)
    except ValueError:
        return urlsplit("")


def is_web_address(address: str) -> bool:
    """Tells whether `address` is ``http[s]://name[:port][/path]``, without password, parameters or spaces."""
    parts = parts_of(address)
    try:
        named = bool(parts.hostname) and parts.port != 0 and parts.username is None
    except ValueError:
        return False
    extra = parts.query or parts.fragment or any(sign.isspace() for sign in address)
    return named and parts.scheme in ("http", "https") and not extra


def is_postgresql(address: str) -> bool:
    """Tells whether the driver reads a server out of `address`.

    A raw sign in a password makes an address unreadable (``%``, a space),
    or divides it wrongly (``@``, ``/``).
    """
    from psycopg import ProgrammingError  # only where a server is
    from psycopg.conninfo import conninfo_to_dict

    try:
        parts = conninfo_to_dict(address)
    except ProgrammingError:
        return False
    ports = str(parts.get("port", "")).split(",")
    misplaced = "@" in str(parts.get("host", "")) or (
        "user" not in parts and "@" in str(parts.get("dbname", ""))
    )
    return (
        parts_of(address).scheme == "postgresql"
        and not misplaced
        and all(port.isdigit() or not port for port in ports)
    )


def is_cut_short(address: str) -> bool:
    """Tells whether a raw ``/``, ``?`` or ``#`` in a password ends the address before its server."""
    parts = urlsplit(address)
    return "@" not in parts.netloc and "@" in address


def is_proxy(address: str) -> bool:
    """Tells whether an address leads to a proxy and holds no password."""
    try:
        parts = urlsplit(address)
        usable = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False
    return usable and parts.password is None and not is_cut_short(address) and parts.path in ("", "/")


def with_password(address: str, password: str) -> str:
    """Returns the address with this password for the name in it; unchanged where it has no name."""
    scheme, _, rest = address.partition("://")
    credentials, at, server = rest.rpartition("@")
    if not password or not at:
        return address
    return f"{scheme}://{credentials.partition(':')[0]}:{quote(password, safe='')}@{server}"
