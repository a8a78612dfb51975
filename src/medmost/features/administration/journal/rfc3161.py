"""RFC 3161 timestamps, with which a timestamp authority certifies that data existed at a certain time."""

import hashlib
import secrets
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from asn1crypto.cms import ContentInfo
from asn1crypto.tsp import TimeStampReq, TimeStampResp

from medmost.domain.errors import Fatal, Transient
from medmost.translation import Message
from medmost.translation import gettext as _

SECONDS: Final = 20.0
MAX_RESPONSE_BYTES: Final = 1_000_000
_MEDIA_TYPE_PREFIX: Final = "application/timestamp-"


class StampUnavailable(Transient):
    """The timestamp service did not return a valid timestamp."""


def request_timestamp(url: str, body: bytes) -> bytes:
    """Request a timestamp for `body`, including the signer's certificate.

    Raises:
        StampUnavailable: If the request fails or the response is invalid.
    """
    import requests  # imported lazily, because it is slow to import and rarely needed

    from medmost.crypto.requests_session import open_session

    digest = hashlib.sha256(body).digest()
    nonce = secrets.randbits(63)
    imprint = {"hash_algorithm": {"algorithm": "sha256"}, "hashed_message": digest}
    request = TimeStampReq({"version": 1, "message_imprint": imprint, "nonce": nonce, "cert_req": True})
    try:
        with open_session() as session:
            http_response = session.post(
                url,
                data=request.dump(),
                headers={"Content-Type": f"{_MEDIA_TYPE_PREFIX}query"},
                timeout=SECONDS,
                allow_redirects=False,
            )
    except requests.RequestException as error:
        name = type(error).__name__
        raise _unavailable(_(t"the service is not responding ({name})")) from error
    if http_response.status_code != 200 or len(http_response.content) > MAX_RESPONSE_BYTES:
        status = http_response.status_code
        raise _unavailable(_(t"the service returned status {status}"))
    try:
        response = TimeStampResp.load(http_response.content)
        status = response["status"]["status"].native
        if not status.startswith("granted"):
            raise _unavailable(_(t"the service rejected the request ({status})"))
        token = response["time_stamp_token"]
        info = _tst_info(token)
        digest_matches = info["message_imprint"]["hashed_message"].native == digest
        if not digest_matches or info["nonce"].native != nonce:
            raise ValueError("the digest or nonce does not match")
    except (ValueError, TypeError, KeyError) as error:
        raise _unavailable(_("the response is not a timestamp for this request")) from error
    return bytes(token.dump())


def stamped_at(stamp: bytes) -> float:
    """Return the time in a timestamp. Raise `ValueError` if the timestamp is malformed."""
    try:
        return float(_tst_info(ContentInfo.load(stamp))["gen_time"].native.timestamp())
    except (TypeError, KeyError, AttributeError) as error:
        raise ValueError("invalid timestamp") from error


def verify_timestamp(stamp: bytes, body: bytes, authority: Path) -> bool:
    """Return whether `stamp` covers `body` and was issued by a service that `authority` certifies.

    OpenSSL performs the verification, so GOST timestamps are supported if its engine is configured. Raise
    `Fatal` if OpenSSL is not installed.
    """
    with TemporaryDirectory() as folder:
        token_path = Path(folder, "stamp")
        body_path = Path(folder, "body")
        token_path.write_bytes(stamp)
        body_path.write_bytes(body)
        command = ["openssl", "ts", "-verify", "-token_in", "-in", str(token_path), "-data", str(body_path)]
        # Verify as of the timestamp's time, because the certificate may have expired since.
        command += ["-CAfile", str(authority), "-attime", str(int(stamped_at(stamp)))]
        try:
            return subprocess.run(command, check=False, capture_output=True, timeout=60).returncode == 0
        except FileNotFoundError as error:
            raise Fatal(
                "MM-CLI-OPENSSL", _("openssl is required to verify timestamps: install it")
            ) from error


def _tst_info(token: Any) -> Any:
    """Return a token's TSTInfo structure. The types are `Any` because asn1crypto has no annotations."""
    return token["content"]["encap_content_info"]["content"].parsed


def _unavailable(message: Message) -> StampUnavailable:
    return StampUnavailable("MM-JOURNAL-STAMP", _(t"cannot obtain a timestamp: {message}"))
