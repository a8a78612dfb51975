"""Parsing and validation of URLs that may contain credentials, such as database, broker and proxy URLs."""

from urllib.parse import SplitResult, quote, urlsplit

from medmost.translation import gettext as _

NO_PATH_MESSAGE = _(
    "console.public_url cannot contain a path: use a dedicated address like https://name[:port]"
)


def split_url(address: str) -> SplitResult:
    """Split a URL. If it cannot be parsed, for example because of an unmatched ``[``, all parts are empty."""
    try:
        return urlsplit(address)
    except ValueError:
        return urlsplit("")


def is_web_url(address: str) -> bool:
    """Return whether `address` is ``http[s]://name[:port][/path]`` with no credentials, query or spaces."""
    parts = split_url(address)
    try:
        valid_host = bool(parts.hostname) and parts.port != 0 and parts.username is None
    except ValueError:
        return False
    extra = parts.query or parts.fragment or any(char.isspace() for char in address)
    return valid_host and parts.scheme in ("http", "https") and not extra


def has_path(address: str) -> bool:
    return bool(split_url(address).path.strip("/"))


def is_postgresql(address: str) -> bool:
    """Return whether the PostgreSQL driver parses `address` correctly.

    An unescaped character in the password can make the URL invalid (``%`` or a space) or cause it to be split
    in the wrong position (``@`` or ``/``).
    """
    from psycopg import ProgrammingError  # needed only with PostgreSQL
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
        split_url(address).scheme == "postgresql"
        and not misplaced
        and all(port.isdigit() or not port for port in ports)
    )


def has_unescaped_password(address: str) -> bool:
    """Return whether an unescaped ``/``, ``?`` or ``#`` in the password ends the URL before its host."""
    parts = urlsplit(address)
    return "@" not in parts.netloc and "@" in address


def is_proxy(address: str) -> bool:
    """Return whether `address` is a valid proxy URL without a password."""
    try:
        parts = urlsplit(address)
        valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False
    return (
        valid and parts.password is None and not has_unescaped_password(address) and parts.path in ("", "/")
    )


def with_password(address: str, password: str) -> str:
    """Return the URL with `password` inserted, or unchanged if it has no user name or `password` is empty."""
    scheme, __, rest = address.partition("://")
    credentials, at, server = rest.rpartition("@")
    if not password or not at:
        return address
    return f"{scheme}://{credentials.partition(':')[0]}:{quote(password, safe='')}@{server}"
