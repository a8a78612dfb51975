"""Erase a patient's stored data and issue a certificate that includes a journal extract."""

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
from medmost.domain.patients.erasure import booked_until, has_wrong_copy
from medmost.domain.record import BOTH, POLICY
from medmost.domain.values import parse
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.administration.erasure.certificate import ErasureCertificate, render_certificate
from medmost.features.administration.erasure.schemas import (
    ErasedPerson,
    ErasePerson,
    ErasureLine,
    ErasurePage,
    ListErasures,
    ShowErasureCertificate,
)
from medmost.features.administration.erasure.scope import Scope, scope_of
from medmost.features.administration.erasure.warnings import (
    BOOKING_ENDS,
    visits_warning,
    wrong_copies_warning,
)
from medmost.features.common.service import kind_title
from medmost.features.reconciliation.audit.scratch_db import DIGEST_CACHE_FILE
from medmost.files.access import inherit_owner, make_directory, reason
from medmost.mapping import cache
from medmost.operations.effects import Effect, Loss
from medmost.store import erasure
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.records.consents import ended_consents, links
from medmost.store.recovery_files import ErasureEntry
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.engine.erasure import Unfinished, erase, find_unfinished
from medmost.translation import gettext as _

_CERTIFICATE_ID: Final = re.compile(r"[\w-]{1,100}", re.ASCII)
COPIES_DAYS: Final = 30
"""The maximum retention period, in days, for copies of the patient key file."""
MAX_HISTORY_ENTRIES: Final = 100_000
ERASURES_PER_PAGE: Final = 50


class AlreadyErased(Fatal):
    """The response to a repeated erasure. `certificate` is the number of the earlier one's certificate."""

    def __init__(self, certificate: str) -> None:
        message = _("this patient's data has already been erased; see certificate {id}")
        super().__init__("MM-ERASE-NOBODY", message.format(id=certificate))
        self.certificate = certificate


def erasure_effect(tx: Transaction, app: App, request: ErasePerson) -> Effect:
    """Describe an erasure. The digest covers only the patient, so that no new record can delay it."""
    number = parse.policy_number(request.policy) or request.policy
    scope, known = _find_patient(tx, app, number)
    unfinished = find_unfinished(tx, app.context, scope.numbers)
    starts = sorted(
        booked_until(row.pair, app.context.declared_kind(row.pair.kind)) for row in unfinished.visits
    )
    times = [f"{datetime.fromtimestamp(start, MOSCOW):%d.%m.%Y %H:%M}" for start in starts]
    return Effect(
        targets=_targets(app, scope),
        losses=(
            Loss("visits", visits_warning(times)),
            Loss("booking", BOOKING_ENDS),
            Loss("copies", wrong_copies_warning(_wrong_copies(app, unfinished))),
        ),
        summary=_("Destroys all data about this patient for good: {name}, policy {number}.").format(
            name=_name(tx, app, known) or "–", number=number
        ),
    )


def _targets(app: App, scope: Scope) -> tuple[str, ...]:
    return tuple(f"patient {app.context.cipher.erasure_marker(index)}" for index in scope.numbers)


def _find_patient(tx: Transaction, app: App, number: str) -> tuple[Scope, dict[int, str]]:
    """Return the patient's numbers and the kind of each pair. Raise Fatal if there is nothing to erase."""
    cipher = app.context.cipher
    scope = scope_of(tx, app.context, number)
    known = erasure.pairs_of(tx, scope.numbers) | dict.fromkeys(scope.deleted_cards, POLICY)
    if POLICY not in known.values() and not links.all_for_patients(tx, cipher, scope.numbers):
        # The pairs that outlast an erasure have no values.
        if earlier := erasure.latest_id(tx, cipher, links.patient_index(cipher, number)):
            raise AlreadyErased(earlier)
        if not known:
            raise Fatal("MM-ERASE-NOBODY", _("no patient with this policy number was found"))
    return scope, known


def _wrong_copies(app: App, unfinished: Unfinished) -> list[str]:
    """Name each wrong copy by its РЭМД numbers, or else by its ID at Gosuslugi."""
    now = app.context.clock.now()
    names = [
        ", ".join(entry.number or entry.uid for entry in copy.documents) or copy.ref
        for copy in unfinished.wrong_copies.values()
    ]
    return names + [
        row.pair.gosuslugi.ref or ""
        for row in unfinished.visits
        if has_wrong_copy(row.pair, app.context.declared_kind(row.pair.kind), row.state, row.behind, now)
    ]


async def erase_person(app: App, request: ErasePerson) -> ErasedPerson:
    """Destroy all stored data of the patient with this policy, including previous policy numbers.

    The certificate is written before any data is destroyed.

    Raises:
        Fatal: MM-ERASE-NOBODY if no patient has this number, or MM-ERASE-ACT if the certificate cannot be
            written. MM-KEY-READONLY if the patient's key cannot be removed from the key file.
    """

    def prepare(tx: Transaction) -> tuple[Effect, ErasureCertificate]:
        effect = erasure_effect(tx, app, request)
        effect.check(request.seen)  # no certificate is written without a confirmation
        return effect, _build_certificate(tx, app, request)

    effect, certificate = await app.database.read(prepare)
    key_file = app.context.cipher.patient_key_file
    if key_file is not None:
        await asyncio.to_thread(key_file.check_writable)
    files = [_certificate_path(app, certificate.id), *([Path(request.file)] if request.file else [])]
    _create_certificates(files, render_certificate(certificate))
    try:
        entry, erased, remaining = await app.database.write(
            lambda tx: _erase(tx, app, certificate, request, effect)
        )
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
    return ErasedPerson(
        str(files[-1]),
        certificate.id,
        certificate.records,
        clear_from,
        before,
        remaining,
        certificate.wrong_copies,
    )


async def list_erasures(app: App, request: ListErasures) -> ErasurePage:
    rows = await app.database.read(lambda tx: erasure.page(tx, request.before, ERASURES_PER_PAGE + 1))
    shown = rows[:ERASURES_PER_PAGE]
    lines = [
        ErasureLine(id_, datetime.fromtimestamp(at, UTC).isoformat(timespec="seconds"), actor)
        for id_, at, actor in sorted(shown, key=lambda row: -row[1])
    ]
    return ErasurePage(lines, shown[-1][0] if len(rows) > len(shown) else None)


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
        raise Fatal("MM-ERASE-ACT", _(t"the certificate cannot be read: {error.strerror}")) from error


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
            message = _(t"the certificate could not be written: {reason(file, error)}")
            raise Fatal("MM-ERASE-ACT", message) from error


def _delete(files: list[Path]) -> None:
    for file in files:
        file.unlink()


def _build_certificate(tx: Transaction, app: App, request: ErasePerson) -> ErasureCertificate:
    """Collect the data for the certificate before the erasure makes it unreadable."""
    cipher = app.context.cipher
    now = app.context.clock.now()
    number = parse.policy_number(request.policy) or request.policy
    scope, known = _find_patient(tx, app, number)
    consents = msgspec.to_builtins(links.all_for_patients(tx, cipher, scope.numbers), str_keys=True)
    for consent in consents:
        del consent["withdrawal_reason"]  # the certificate outlasts the erasure
    history = sorted(
        {entry for pair in known for entry in journal.pair_history(tx, pair, MAX_HISTORY_ENTRIES)}, key=_at
    )
    since = erasure.since(tx)
    unfinished = find_unfinished(tx, app.context, scope.numbers)
    return ErasureCertificate(
        id=f"{datetime.fromtimestamp(now, UTC):%Y%m%d}-{app.context.new_correlation_id()}",
        at=datetime.fromtimestamp(now, UTC),
        actor=request.actor,
        reason=request.reason,
        system=f"medmost ({app.config.environment.name})",
        operator=app.config.legal.operator,
        person=_name(tx, app, known),
        policy=number,
        records={
            kind_title(app, kind)["ru"]: count for kind, count in sorted(Counter(known.values()).items())
        },
        consents=consents,
        # Backups made before this time can be decrypted with the database key that was in use then.
        open_copies=datetime.fromtimestamp(now if since is None else since, UTC) if since != 0.0 else None,
        clear_from=datetime.fromtimestamp(now, UTC) + timedelta(days=COPIES_DAYS),
        history=history,
        wrong_copies=_wrong_copies(app, unfinished),
        upcoming_visits=len(unfinished.visits),
    )


def _at(entry: str) -> float:
    return float(orjson.loads(entry)["at"])


def _name(tx: Transaction, app: App, kinds: dict[int, str]) -> str:
    """Return the patient's name, or an empty string if it is unknown."""
    policies = [id_ for id_, kind in kinds.items() if kind == POLICY]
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
    tx: Transaction, app: App, certificate: ErasureCertificate, request: ErasePerson, effect: Effect
) -> tuple[str, ErasureEntry, list[int]]:
    """Erase the patient. Return the journal entry, the entry for the recovery log and the remaining cards."""
    cipher = app.context.cipher
    now = app.context.clock.now()
    actor = request.actor
    lock_exclusive(tx)
    scope, known = _find_patient(tx, app, certificate.policy)
    # All other writers wait, so describe the effect again only if the patient's numbers have changed.
    request.confirm(effect if effect.targets == _targets(app, scope) else erasure_effect(tx, app, request))
    patients, deleted_cards, remaining_cards = scope
    ids = list(known)
    consent_marks = ended_consents.erasure_marks(tx, cipher, patients)
    ended_consents.add(tx, consent_marks, now)
    marks, wrong_copies = erase(tx, app.context, patients, name=certificate.id, at=now, by=actor)
    erasure.delete_pairs(tx, deleted_cards)
    app.context.pending_pairs.pop(ids)  # also remove the pairs from memory
    cache.clear_caches()
    entry = {"act": "person.erase", "actor": actor, "erasure": certificate.id, "records": len(ids)}
    journal.append(tx, app.context.writer, now, entry, ids)
    logged = ErasureEntry(certificate.id, now, actor, marks, tuple(consent_marks), wrong_copies)
    return journal.newest(tx, act="person.erase", limit=1)[0], logged, remaining_cards


def _write(file: Path, text: str, how: int) -> None:
    """Write `text` to a file that only its owner can read, and flush it to disk."""
    with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | how, 0o600), "a", encoding="utf-8") as opened:
        opened.write(text)
        opened.flush()
        os.fsync(opened.fileno())
    inherit_owner(file)
