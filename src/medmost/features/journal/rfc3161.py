"""Time stamps by RFC 3161: a service signs that something was there at that time."""

from __future__ import annotations

import hashlib
import secrets
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from asn1crypto.cms import ContentInfo
from asn1crypto.tsp import TimeStampReq, TimeStampResp

from medmost.domain.errors import Fatal, Transient

SECONDS: Final = 20.0
LARGEST: Final = 1_000_000
_TYPE: Final = "application/timestamp-"


class StampUnavailable(Transient):
    """The service gives no time stamp."""


def ask_for_stamp(url: str, body: bytes) -> bytes:
    """Returns a time stamp of `body` with the certificate that checks it. Raises StampUnavailable."""
    import requests  # takes long to load, and few commands ask for a stamp

    digest, nonce = hashlib.sha256(body).digest(), secrets.randbits(63)
    imprint = {"hash_algorithm": {"algorithm": "sha256"}, "hashed_message": digest}
    request = TimeStampReq({"version": 1, "message_imprint": imprint, "nonce": nonce, "cert_req": True})
    try:
        with requests.Session() as session:
            session.trust_env = False  # no proxy, password file or authority out of the environment
            answer = session.post(
                url, data=request.dump(), headers={"Content-Type": f"{_TYPE}query"},
                timeout=SECONDS, allow_redirects=False,
            )  # fmt: skip
    except requests.RequestException as error:
        name = type(error).__name__
        raise _unavailable(f"служба не отвечает ({name})", f"the service does not answer ({name})") from error
    if answer.status_code != 200 or len(answer.content) > LARGEST:
        status = answer.status_code
        raise _unavailable(f"служба ответила кодом {status}", f"the service answers with {status}")
    try:
        response = TimeStampResp.load(answer.content)
        status = response["status"]["status"].native
        if not status.startswith("granted"):
            raise _unavailable(f"служба отказала ({status})", f"the service refuses ({status})")
        token = response["time_stamp_token"]
        stated = _content(token)
        fits = stated["message_imprint"]["hashed_message"].native == digest
        if not fits or stated["nonce"].native != nonce:
            raise ValueError("of something else")
    except (ValueError, TypeError, KeyError) as error:
        raise _unavailable(
            "ответ службы — не метка времени", "the answer is no time stamp of ours"
        ) from error
    return bytes(token.dump())


def stamped_at(stamp: bytes) -> float:
    """Returns the time that a stamp states. Raises ValueError for what is none."""
    try:
        return float(_content(ContentInfo.load(stamp))["gen_time"].native.timestamp())
    except (TypeError, KeyError, AttributeError) as error:
        raise ValueError("no time stamp") from error


def is_stamped(stamp: bytes, body: bytes, authority: Path) -> bool:
    """Tells whether the stamp is of `body`, by a service that the certificate in `authority` vouches for.

    OpenSSL looks, so stamps by GOST are checked where its engine is set up. Raises Fatal without OpenSSL.
    """
    with TemporaryDirectory() as folder:
        token, stated = Path(folder, "stamp"), Path(folder, "body")
        token.write_bytes(stamp)
        stated.write_bytes(body)
        command = ["openssl", "ts", "-verify", "-token_in", "-in", str(token), "-data", str(stated)]
        # the service's certificate may have run out since
        command += ["-CAfile", str(authority), "-attime", str(int(stamped_at(stamp)))]
        try:
            return subprocess.run(command, check=False, capture_output=True, timeout=60).returncode == 0
        except FileNotFoundError as error:
            ru, en = (
                "Метки времени проверяет openssl, а его здесь нет",
                "openssl checks time stamps: install it",
            )
            raise Fatal("MM-CLI-OPENSSL", ru, en) from error


def _content(token: Any) -> Any:
    """Returns what a token states (TSTInfo); asn1crypto has no types."""
    return token["content"]["encap_content_info"]["content"].parsed


def _unavailable(ru: str, en: str) -> StampUnavailable:
    return StampUnavailable("MM-JOURNAL-STAMP", f"Метки времени нет: {ru}", f"there is no time stamp: {en}")
