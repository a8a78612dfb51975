"""Create the organization's electronic signature, either as a detached CMS or as a raw signature.

In production, an external command calls the organization's certified signing tool (CryptoPro, ViPNet or an
HSM). OpenSSL with the GOST engine is for simulators and development only. Keys are passed to OpenSSL through
in-memory files, never on the command line or in a temporary file on disk.
"""

import asyncio
import base64
import hashlib
import os
import secrets
import signal
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import IO, Protocol

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, EllipticCurvePrivateKey
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.serialization import pkcs7

from medmost.domain.errors import Transient
from medmost.systems.settings import SIGNER_IN_FLIGHT, GosuslugiSettings
from medmost.systems.signing import gost
from medmost.systems.signing.certificates import read_certificate, read_key, signer_error
from medmost.systems.signing.turns import SignerTurns, Urgency
from medmost.translation import english_only
from medmost.translation import gettext as _

_SHARED_MEMORY = "/dev/shm"  # noqa: S108  # only unnamed files are created there
TIMEOUT_SECONDS = 30.0
"""The timeout for a signing program, in seconds. A token with a PIN pad or a network HSM can be slow."""

RAW_BYTES = 64
GOST_DIGEST = ("openssl", "dgst", "-engine", "gost", "-md_gost12_256")

ECDSA_WARNING = _(
    "ECDSA signature instead of GOST R 34.10-2012: only for a simulator without the GOST engine; "
    "the real Gosuslugi will not accept it"
)


class Signer(Protocol):
    """A backend that signs data with the organization's certificate."""

    name: str
    xml_signature: str  # algorithm URIs for XML signatures
    xml_digest: str
    warning: str | None  # a Russian warning that is displayed in red, or None
    warning_en: str | None

    async def sign_cms(self, data: bytes) -> bytes:
        """Return a detached CMS signature (DER) of `data` that includes the certificate.

        Raises:
            Fatal, Transient MM-SYS-SIGNER: Signing failed.
        """
        ...

    async def sign_raw(self, data: bytes) -> bytes:
        """Return the raw 64-byte signature of `data`, which ЕСИА requires for a citizen's login."""
        ...

    def digest(self, data: bytes) -> bytes:
        """Hash `data` with the digest algorithm that this signer uses."""
        ...

    def certificate(self) -> bytes:
        """Return the certificate (DER)."""
        ...

    async def certificate_hash(self) -> str:
        """Return `client_certificate_hash`: the hex GOST R 34.11-2012 (256) digest of the certificate."""
        ...

    def certificate_days(self) -> int | None:
        """Return the number of full days until the certificate expires (negative if it has expired)."""
        ...

    def signature_count(self) -> int:
        """Return the number of signatures that the signing program has made for this process."""
        ...


class _BaseSigner:
    """A base class with the certificate handling that all signers share."""

    warning: str | None = None
    warning_en: str | None = None
    xml_signature = "urn:ietf:params:xml:ns:cpxmlsec:algorithms:gostr34102012-gostr34112012-256"
    xml_digest = "urn:ietf:params:xml:ns:cpxmlsec:algorithms:gostr34112012-256"

    def __init__(self, certificate: str) -> None:
        self._signer = read_certificate(certificate)
        self._certificate = self._signer.public_bytes(serialization.Encoding.PEM)
        self._hash = ""
        self._turns = SignerTurns(SIGNER_IN_FLIGHT)
        self._urgency = Urgency.BACKGROUND

    def share_turns(self, turns: SignerTurns, urgency: Urgency) -> None:
        """Queue the calls with those of the other signers that use the same program."""
        self._turns = turns
        self._urgency = urgency

    def signature_count(self) -> int:
        return self._turns.signature_count

    async def _run_in_turn(self, command: Sequence[str], data: bytes, descriptors: tuple[int, ...]) -> bytes:
        try:
            async with self._turns.turn(self._urgency, TIMEOUT_SECONDS):
                return await _run(command, data, descriptors)
        except TimeoutError:
            raise _timeout_error() from None

    def certificate_days(self) -> int | None:
        return (self._signer.not_valid_after_utc - datetime.now(UTC)).days

    def digest(self, data: bytes) -> bytes:
        return gost.digest(data)

    def certificate(self) -> bytes:
        return self._signer.public_bytes(serialization.Encoding.DER)

    async def certificate_hash(self) -> str:
        if not self._hash:
            self._hash = gost.digest(self.certificate()).hex().upper()
        return self._hash


class OpensslGost(_BaseSigner):
    """A signer that runs `openssl cms` with the GOST engine (CAdES-BES, Streebog-256)."""

    name = "openssl-gost"

    def __init__(self, key: str, certificate: str) -> None:
        super().__init__(certificate)
        self._key = read_key(key)

    async def sign_cms(self, data: bytes) -> bytes:
        with memory_file(self._key) as key, memory_file(self._certificate) as certificate:
            command = (
                *("openssl", "cms", "-engine", "gost", "-sign", "-binary", "-cades", "-md", "md_gost12_256"),
                *("-signer", f"/dev/fd/{certificate}", "-inkey", f"/dev/fd/{key}", "-outform", "DER"),
            )
            return await self._run_in_turn(command, data, (key, certificate))

    async def sign_raw(self, data: bytes) -> bytes:
        with memory_file(self._key) as key:
            command = (*GOST_DIGEST, "-sign", f"/dev/fd/{key}")
            return _check_raw_length(await self._run_in_turn(command, data, (key,)))


class Ecdsa(_BaseSigner):
    """An ECDSA (SHA-256) signer for simulators on hosts where the GOST engine cannot be installed."""

    name = "ecdsa"
    warning: str | None = ECDSA_WARNING.ru
    warning_en: str | None = ECDSA_WARNING.en
    xml_signature = "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256"
    xml_digest = "http://www.w3.org/2001/04/xmlenc#sha256"

    def __init__(self, key: str, certificate: str) -> None:
        super().__init__(certificate)
        try:
            loaded = serialization.load_pem_private_key(read_key(key), password=None)
        except ValueError, TypeError:
            raise signer_error(_("the signing key cannot be read")) from None
        if not isinstance(loaded, EllipticCurvePrivateKey):
            raise signer_error(_("the signing key is not an ECDSA key"))
        self._key = loaded

    async def sign_cms(self, data: bytes) -> bytes:
        builder = pkcs7.PKCS7SignatureBuilder().set_data(data)
        builder = builder.add_signer(self._signer, self._key, hashes.SHA256())
        options = [pkcs7.PKCS7Options.DetachedSignature, pkcs7.PKCS7Options.Binary]
        return builder.sign(serialization.Encoding.DER, options)

    async def sign_raw(self, data: bytes) -> bytes:
        r, s = decode_dss_signature(self._key.sign(data, ECDSA(hashes.SHA256())))
        return r.to_bytes(32) + s.to_bytes(32)

    def digest(self, data: bytes) -> bytes:
        return hashlib.sha256(data).digest()

    async def certificate_hash(self) -> str:
        return self._signer.fingerprint(hashes.SHA256()).hex().upper()


class ExternalCommand(_BaseSigner):
    """A signer that runs an external tool, which reads stdin and writes a detached CMS (DER) to stdout.

    `raw` is the command for raw signatures. It must use OpenSSL's byte order, so the output of CryptoPro has
    to be reversed first.
    """

    name = "command"

    def __init__(self, command: Sequence[str], certificate: str, raw: Sequence[str] = ()) -> None:
        super().__init__(certificate)
        if not command:
            raise signer_error(_("no signing command is configured"))
        self._command = tuple(command)
        self._raw_command = tuple(raw)

    async def sign_cms(self, data: bytes) -> bytes:
        return await self._run_in_turn(self._command, data, ())

    async def sign_raw(self, data: bytes) -> bytes:
        if not self._raw_command:
            raise signer_error(_("raw_command is not set: citizens cannot log in"))
        return _check_raw_length(await self._run_in_turn(self._raw_command, data, ()))


async def request_doctor_signature(command: Sequence[str], file: bytes, snils: str) -> bytes | None:
    """Run the program that signs for doctors, and return the document's detached signature.

    The program receives the file on stdin and the doctor's СНИЛС as its last argument.

    Returns:
        The signature, or None if the program exits with status 75 because the doctor has not signed yet.

    Raises:
        Fatal, Transient MM-SYS-SIGNER: The program failed or timed out.
    """
    return await _run((*command, snils), file, (), may_wait=True) or None


def make_signer(
    kind: str, key: str, certificate: str, command: Sequence[str] = (), raw_command: Sequence[str] = ()
) -> OpensslGost | Ecdsa | ExternalCommand:
    """Create a signer of the given kind, or raise Fatal MM-SYS-SIGNER.

    `key` and `certificate` are each PEM text or a file path.
    """
    if kind == "openssl-gost":
        return OpensslGost(key, certificate)
    if kind == "ecdsa":
        return Ecdsa(key, certificate)
    if kind == "command":
        return ExternalCommand(command, certificate, raw_command)
    raise signer_error(_("unknown signer type"))


def signer_from_settings(settings: GosuslugiSettings, urgency: Urgency = Urgency.BACKGROUND) -> Signer:
    """Create the organization's signer from the settings. Raise the same errors as `make_signer`."""
    signer = make_signer(
        settings.signer, settings.key, settings.certificate, settings.command, settings.raw_command
    )
    signer.share_turns(_turns_of_process(settings.signer_in_flight), urgency)
    return signer


@cache
def _turns_of_process(limit: int) -> SignerTurns:
    return SignerTurns(limit)


def _timeout_error() -> Transient:
    return Transient("MM-SYS-SIGNER", _("the signing program timed out"), arrived=False)


def _check_raw_length(signature: bytes) -> bytes:
    if len(signature) != RAW_BYTES:
        raise signer_error(_(t"the raw signature has {len(signature)} bytes instead of {RAW_BYTES}"))
    return signature


async def _run(
    command: Sequence[str], data: bytes, descriptors: tuple[int, ...], *, may_wait: bool = False
) -> bytes:
    """Run a program with `data` on stdin and return its output.

    If `may_wait` is set and the program exits with EX_TEMPFAIL to request a retry, return empty bytes.
    """
    try:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            pass_fds=descriptors,
        )
    except OSError as error:
        raise signer_error(
            _("cannot start the signing program{detail}").format(detail=english_only(f" ({error.strerror})"))
        ) from None
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            stdout, stderr = await process.communicate(data)
    except TimeoutError:
        raise _timeout_error() from None
    finally:
        if process.returncode is None:
            _kill_with_descendants(process.pid)
            await process.wait()
    if may_wait and process.returncode == os.EX_TEMPFAIL:
        return b""
    if process.returncode != 0 or not stdout:
        last_line = stderr.decode("utf-8", "replace").strip().splitlines()[-1:]
        raise signer_error(
            _("the signing program failed{detail}").format(
                detail=english_only(f": {''.join(last_line)[:200]}")
            )
        )
    return stdout


def _kill_with_descendants(pid: int) -> None:
    """Kill a program and, on Linux, its descendants, because a signing command is often a wrapper script.

    A separate process group would be simpler, but the program could not ask for a PIN on the terminal.
    """
    children: list[str] = []
    with suppress(OSError):
        for file in Path(f"/proc/{pid}/task").glob("*/children"):
            children += file.read_text("ascii").split()
    with suppress(OSError):  # it has exited, or runs as another user
        os.kill(pid, signal.SIGKILL)
    for child in children:
        _kill_with_descendants(int(child))


@contextmanager
def memory_file(content: bytes) -> Iterator[int]:
    """Yield the descriptor of a file with the given content that no other user can open.

    The file is in memory if this build of Python has `os.memfd_create`. Otherwise it is an unnamed temporary
    file, in the RAM-backed ``/dev/shm`` if possible. A pipe would not do, because OpenSSL reads keys twice.
    """
    with _unnamed_file() as file:
        file.write(content)
        file.seek(0)  # on some systems, /dev/fd/N shares the position of the descriptor
        yield file.fileno()


def _unnamed_file() -> IO[bytes]:
    if hasattr(os, "memfd_create"):
        with suppress(OSError):  # a seccomp filter can deny the call
            return os.fdopen(os.memfd_create("medmost", os.MFD_CLOEXEC), "w+b")
    return tempfile.TemporaryFile(dir=_SHARED_MEMORY if os.access(_SHARED_MEMORY, os.W_OK) else None)


def new_webhook_secret() -> str:
    """Generate a webhook signing secret (Standard Webhooks): `whsec_` and 32 random bytes in base64."""
    return "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
