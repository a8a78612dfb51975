"""Erase a patient's stored data and issue a certificate that includes a journal extract."""

from __future__ import annotations

import asyncio
import os
import re
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

import msgspec
import orjson

from medmost.app import App
from medmost.domain.errors import Fatal, MedmostError, NotFound
from medmost.domain.record import BOTH, POLICY
from medmost.domain.values import parse
from medmost.features.administration.erasure.certificate import ErasureCertificate, render_certificate
from medmost.features.administration.erasure.schemas import ErasedPerson, ErasePerson, ShowErasureCertificate
from medmost.features.administration.erasure.scope import scope_of
from medmost.features.common.service import kind_title
from medmost.features.reconciliation.audit.scratch_db import DIGEST_CACHE_FILE
from medmost.files.access import inherit_owner, make_directory, reason
from medmost.mapping import cache
from medmost.store import erasure
from medmost.store.history import journal
from medmost.store.records import ended_consents, links, pairs
from medmost.store.recovery_files import ErasureEntry
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

_CERTIFICATE_ID: Final = re.compile(r"[\w-]{1,100}", re.ASCII)
COPIES_DAYS: Final = 30
"""The maximum retention period, in days, for copies of the patient key file."""
MAX_HISTORY_ENTRIES: Final = 100_000


async def erase_person(app: App, request: ErasePerson) -> ErasedPerson:
    """Destroy all stored data of the patient with this policy, including previous policy numbers.

    The certificate is written before any data is destroyed.

    Raises:
        Fatal: MM-ERASE-NOBODY if no patient has this number, or MM-ERASE-ACT if the certificate cannot be
            written. MM-KEY-READONLY if the patient's key cannot be removed from the key file.
    """
    number = parse.policy_number(request.policy)
    actor = request.actor
    certificate = await app.database.read(
        lambda tx: _build_certificate(tx, app, number or request.policy, actor)
    )
    certificate.reason = request.reason
    key_file = app.context.cipher.patient_key_file
    if key_file is not None:
        await asyncio.to_thread(key_file.check_writable)
    files = [_certificate_path(app, certificate.id), *([Path(request.file)] if request.file else [])]
    _create_certificates(files, render_certificate(certificate))
    try:
        entry, erased, remaining = await app.database.write(lambda tx: _erase(tx, app, certificate, actor))
    except MedmostError:
        _delete(files)  # nothing was erased
        raise
    await app.database.make_durable(erased)
    # A read also removes the keys from the key file.
    await app.database.read(lambda tx: tx.execute("SELECT 1").fetchone())
    for notes in app.config.folder.glob(
        f"{DIGEST_CACHE_FILE}*"
    ):  # these cache policy digests and only speed up audits
        notes.unlink(missing_ok=True)
    for file in files:
        _write(file, f"{entry}\n", os.O_APPEND)
    if key_file is not None and key_file.unsaved is not None:
        raise key_file.unsaved
    before = certificate.open_copies.isoformat(timespec="minutes") if certificate.open_copies else None
    clear_from = certificate.clear_from.date().isoformat()
    return ErasedPerson(str(files[-1]), certificate.id, certificate.records, clear_from, before, remaining)


async def show_erasure_certificate(app: App, request: ShowErasureCertificate) -> str:
    """Return the text of a stored certificate.

    Raises:
        Fatal: MM-ERASE-ACT if the ID is invalid or the file cannot be read.
    """
    if not _CERTIFICATE_ID.fullmatch(request.id):
        raise NotFound("MM-ERASE-ACT", _("certificate not found"))
    file = _certificate_path(app, request.id)
    try:
        return file.read_text(encoding="utf-8")
    except FileNotFoundError:
        raise NotFound("MM-ERASE-ACT", _("certificate not found")) from None
    except OSError as error:  # the response must not contain a path on the server
        raise Fatal(
            "MM-ERASE-ACT", _("the certificate cannot be read: {reason}").format(reason=error.strerror)
        ) from error


def _certificate_path(app: App, number: str) -> Path:
    return app.config.folder / "acts" / f"{number}.txt"


def _create_certificates(files: list[Path], text: str) -> None:
    """Write the retained certificate, which is the first file, and its copies. Write all or none."""
    for index, file in enumerate(files):
        try:
            if index == 0:
                make_directory(file.parent, 0o700)
            _write(file, text, os.O_EXCL)
        except OSError as error:
            _delete(files[:index])
            message = _("the certificate could not be written: {reason}").format(reason=reason(file, error))
            raise Fatal("MM-ERASE-ACT", message) from error


def _delete(files: list[Path]) -> None:
    for file in files:
        file.unlink()


def _build_certificate(tx: Transaction, app: App, number: str, actor: str) -> ErasureCertificate:
    """Collect the data for the certificate before the erasure makes it unreadable."""
    cipher = app.context.cipher
    now = app.context.clock.now()
    patients, deleted_cards, __ = scope_of(tx, app.context, number)
    known = erasure.pairs_of(tx, patients) | dict.fromkeys(deleted_cards, POLICY)
    consents = links.all_for_patients(tx, cipher, patients)
    if not known and not consents:
        raise Fatal("MM-ERASE-NOBODY", _("no patient with this policy number was found"))
    history = sorted(
        {entry for pair in known for entry in journal.pair_history(tx, pair, MAX_HISTORY_ENTRIES)}, key=_at
    )
    since = erasure.since(tx)
    return ErasureCertificate(
        id=f"{datetime.fromtimestamp(now, UTC):%Y%m%d}-{app.context.new_correlation_id()}",
        at=datetime.fromtimestamp(now, UTC),
        actor=actor,
        system=f"medmost ({app.config.environment.name})",
        operator=app.config.legal.operator,
        person=_name(tx, app, [id_ for id_, kind in known.items() if kind == POLICY]),
        policy=number,
        records={
            kind_title(app, kind)["ru"]: count for kind, count in sorted(Counter(known.values()).items())
        },
        consents=[msgspec.to_builtins(consent, str_keys=True) for consent in consents],
        # Backups made before this time can be decrypted with the database key that was in use then.
        open_copies=datetime.fromtimestamp(now if since is None else since, UTC) if since != 0.0 else None,
        clear_from=datetime.fromtimestamp(now, UTC) + timedelta(days=COPIES_DAYS),
        history=history,
    )


def _at(entry: str) -> float:
    return float(orjson.loads(entry)["at"])


def _name(tx: Transaction, app: App, policies: list[int]) -> str:
    """Return the patient's name, or an empty string if it is unknown."""
    for row in pairs.by_ids(tx, app.context.cipher, policies).values():
        for side in BOTH:
            fields = row.pair.side(side).current or {}
            name = " ".join(
                str(fields[part]) for part in ("last_name", "first_name", "patronymic") if fields.get(part)
            )
            if name:
                return name
    return ""


def _erase(
    tx: Transaction, app: App, certificate: ErasureCertificate, actor: str
) -> tuple[str, ErasureEntry, list[int]]:
    """Erase the patient. Return the journal entry, the entry for the recovery log and the remaining cards."""
    cipher = app.context.cipher
    now = app.context.clock.now()
    patients, deleted_cards, remaining_cards = scope_of(tx, app.context, certificate.policy)
    ids = [*erasure.pairs_of(tx, patients), *deleted_cards]
    consent_marks = ended_consents.erasure_marks(tx, cipher, patients)
    ended_consents.add(tx, consent_marks, now)
    marks = erasure.erase(tx, cipher, patients, name=certificate.id, at=now, by=actor)
    erasure.delete_pairs(tx, deleted_cards)
    app.context.pending_pairs.pop(ids)  # also remove the pairs from memory
    cache.clear_caches()
    entry = {"act": "person.erase", "actor": actor, "erasure": certificate.id, "records": len(ids)}
    journal.append(tx, app.context.writer, now, entry, ids)
    logged = ErasureEntry(certificate.id, now, actor, marks, tuple(consent_marks))
    return journal.newest(tx, act="person.erase", limit=1)[0], logged, remaining_cards


def _write(file: Path, text: str, how: int) -> None:
    """Write `text` to a file that only its owner can read, and flush it to disk."""
    with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | how, 0o600), "a", encoding="utf-8") as opened:
        opened.write(text)
        opened.flush()
        os.fsync(opened.fileno())
    inherit_owner(file)
