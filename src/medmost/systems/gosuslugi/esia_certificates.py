"""The certificates with which ЕСИА signs tokens.

ЕСИА publishes those of its production and test environments in one archive, and changes them every year. The
download can be blocked, so the last good archive is stored, and further certificates can be configured.
"""

import io
import lzma
import re
import zipfile
import zlib
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import structlog
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.systems.clock import Clock
from medmost.systems.error_mapping import invalid_response_error
from medmost.systems.http.tokens import TokenVault
from medmost.systems.signing.certificates import CERTIFICATE_ERRORS
from medmost.translation import gettext as _

log = structlog.get_logger()
TTL_SECONDS: Final = 86_400.0
RETRY_SECONDS: Final = 300.0
STORED_AS: Final = "esia.certificates"
_MAX_FILE_BYTES: Final = 1_000_000
_PEM: Final = b"-----BEGIN CERTIFICATE-----"
_UTF8_NAME: Final = 0x800
_PRODUCTION_NAME = re.compile("PROD|ПРОД", re.IGNORECASE)
_TEST_NAME = re.compile("TEST|TESIA|ТЕСТ|ТЕСИА", re.IGNORECASE)
_ARCHIVE_ERRORS: Final = (
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    EOFError,
    OSError,
    RuntimeError,
    ValueError,
)
"""The exceptions raised when reading a corrupted or password-protected archive."""


class EsiaCertificates:
    """The trusted certificates, as PEM. `fetch` downloads the archive, and `vault` stores it."""

    def __init__(
        self,
        fetch: Callable[[], Awaitable[bytes]],
        clock: Clock,
        *,
        production: bool = False,
        configured: Sequence[bytes] = (),
        vault: TokenVault | None = None,
    ) -> None:
        self._fetch = fetch
        self._clock = clock
        self._production = production
        self._vault = vault
        self._configured = [pem for data in configured for pem in _as_pem(data)]
        self._published: list[tuple[str, bytes]] = []
        self._fetched_at = self._attempted_at = float("-inf")

    async def trusted(self, *, refresh: bool) -> list[bytes]:
        """Return the certificates. `refresh` means that none of them matched a signature."""
        now = self._clock.monotonic()
        is_due = refresh or now - self._fetched_at >= TTL_SECONDS
        if not self._usable(self._published) or (is_due and now - self._attempted_at > RETRY_SECONDS):
            self._attempted_at = now
            await self._download()
        return self._usable(self._published)

    async def _download(self) -> None:
        if not self._published and self._vault is not None:
            self._published = _extract(await self._vault.load(STORED_AS) or b"")
        try:
            archive = await self._good_archive()
        except MedmostError as error:
            if not self._usable(self._published):
                raise
            log.warning("ESIA certificates cannot be downloaded, using the known ones", code=error.code)
            return
        self._published = _extract(archive)
        self._fetched_at = self._clock.monotonic()
        if self._vault is not None:
            await self._vault.save(STORED_AS, archive)

    async def _good_archive(self) -> bytes:
        archive = await self._fetch()
        if not any(self._is_trusted(name) for name, __ in _extract(archive)):
            raise invalid_response_error(
                Side.GOSUSLUGI, _("esia.zip has no certificate for this environment")
            )
        return archive

    def _usable(self, published: Sequence[tuple[str, bytes]]) -> list[bytes]:
        for_tests = {pem for name, pem in published if self._production and is_test_name(name)}
        trusted = [pem for name, pem in published if self._is_trusted(name)]
        return [pem for pem in (*self._configured, *trusted) if pem not in for_tests]

    def _is_trusted(self, name: str) -> bool:
        return not self._production or (bool(_PRODUCTION_NAME.search(name)) and not is_test_name(name))


def is_test_name(file_name: str) -> bool:
    """Return whether a file is named like a certificate of the test environment, such as RSA_TESIA.cer."""
    return _TEST_NAME.search(file_name) is not None


def _extract(archive: bytes) -> list[tuple[str, bytes]]:
    """Return the file name and PEM text of each certificate, or nothing if the archive is unreadable."""
    try:
        with zipfile.ZipFile(io.BytesIO(archive)) as files:
            entries = [entry for entry in files.infolist() if entry.file_size < _MAX_FILE_BYTES]
            return [(_name(entry), pem) for entry in entries for pem in _as_pem(files.read(entry))]
    except _ARCHIVE_ERRORS:
        return []


def _name(entry: zipfile.ZipInfo) -> str:
    """Decode a file name. Without the UTF-8 flag, macOS still writes UTF-8, and Windows writes CP866."""
    try:
        raw = entry.filename.encode("utf-8" if entry.flag_bits & _UTF8_NAME else "cp437")
        return raw.decode()
    except UnicodeDecodeError:
        return raw.decode("cp866")
    except UnicodeEncodeError:  # zipfile has used the name in a Unicode extra field
        return entry.filename


def _as_pem(data: bytes) -> list[bytes]:
    try:
        parsed = (
            x509.load_pem_x509_certificate(data) if _PEM in data else x509.load_der_x509_certificate(data)
        )
    except CERTIFICATE_ERRORS:
        return []
    return [parsed.public_bytes(serialization.Encoding.PEM)]
