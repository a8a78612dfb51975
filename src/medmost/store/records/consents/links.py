"""Storage for links between a Gosuslugi account and an OMS policy, and for the consent behind each link."""

import secrets
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any, NamedTuple

import msgspec
import orjson

from medmost.crypto.cipher import Cipher
from medmost.domain.consents.consent import Suspension, has_term
from medmost.domain.consents.consent_papers import paper_consented_at
from medmost.domain.consents.consent_scope import Scope, decode_scope
from medmost.domain.patients.identity import Person
from medmost.store.records.consents import link_counts
from medmost.store.records.pairs import AWAITS_READ, UNREAD_LINKS
from medmost.store.records.patients import erased_records
from medmost.store.records.patients import patients as patient_store
from medmost.store.records.reads import cursors
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Deferred, Transaction, lock_exclusive, query_in


class StoredLink(msgspec.Struct, kw_only=True):
    id: int
    state: str
    account: str  # ESIA user ID (oid), or a result of `placeholder_for`
    policy_number: str
    consent: dict[str, Any]
    consent_hash: str
    created_at: float
    revoked_at: float | None
    birth_date: str | None = None
    """YYYY-MM-DD. For a waiting link, from the consent list. Otherwise the earliest date on record."""
    rejection: dict[str, str] | None = None
    """For a link that was rejected after waiting, the error `code` and the message in `ru` and `en`."""
    holder: Person | None = None
    """The patient as verified at the time of consent. None until the policy has been read."""
    policy_pair: int | None = None
    """The pair of the policy that the consent was given for. 0 if it is unknown, None before any review."""
    confirmed: dict[int, Person] = {}
    """Additional policies that were confirmed as the holder's, by pair, as they were at that time."""
    previous_numbers: list[str] = []
    suspension: Suspension | None = None
    suspended_at: float | None = None
    age_limited: bool = False
    death_dismissed: bool = False
    """An operator has confirmed that a report of the patient's death is wrong."""
    representative: str | None = None
    """The account on a child's paper consent, if it is not the child's (see `links.families`)."""
    had_no_account: bool = False
    """The link has been without an account, so a row of a list matches it by the policy alone."""
    scope: Scope | None = None
    """None for a paper consent, whose recipients are `legal.paper_recipients`."""
    withdrawal_reason: str = ""
    """A user's free text, which may describe the patient. It must not be copied to anything that outlasts an
    erasure."""

    @property
    def listed_account(self) -> str:
        """The account with which the link's current consent was entered, or an empty string."""
        if self.consent.get("by") == "esia":
            return self.account
        return self.representative or ("" if _is_missing(self.account) else self.account)

    def is_listed_under(self, account: str) -> bool:
        """Return whether a row with the link's policy and this account, or none, means this link."""
        return (
            self.had_no_account
            or not self.listed_account
            or account in ("", self.account, self.representative)
        )

    @property
    def consented_at(self) -> float:
        """The time of the current consent. A paper can be older than the link, and a renewal is newer."""
        if self.consent.get("by") != "esia":
            born = self.holder.birth_date if self.holder else self.birth_date
            return paper_consented_at(self.consent, born, self.created_at)
        if {"previous", "at"} <= self.consent.keys():
            return datetime.fromisoformat(self.consent["at"]).timestamp()
        return self.created_at


class LinkStatus(NamedTuple):
    """The state of an active link. The whole link is decrypted only if an age limit applies."""

    id: int
    suspension: Suspension | None
    age_limited: StoredLink | None
    scope: Scope | None
    lacks_account: bool = False


_COLUMNS = (
    "id, state, policy_index, body, consent_hash, created_at, revoked_at, "
    "policy_pair, suspension, age_limited, suspended_at, recipients, lacks_account"
)
_BODY_FIELDS = (
    "account",
    "policy_number",
    "consent",
    "birth_date",
    "holder",
    "confirmed",
    "previous_numbers",
    "death_dismissed",
    "representative",
    "had_no_account",
)
_STATUS_QUERY = (
    f"SELECT {_COLUMNS.replace('body', 'CASE WHEN age_limited = 1 THEN body END')} "
    "FROM link WHERE state = 'active' AND policy_index IN "
)


class LinkFilter(msgspec.Struct, frozen=True, kw_only=True):
    """Filter for a list of links. None or an empty string disables a criterion.

    `policies` and `accounts` are blind indexes that identify a patient, and a link matches if it has any of
    them. `clinic` is the OID of the patient's clinic. `since` and `before` limit the creation time (Unix
    timestamps).
    """

    state: str = ""
    clinic: str = ""
    policies: frozenset[bytes] | None = None
    accounts: frozenset[bytes] = frozenset()
    since: float | None = None
    before: float | None = None

    def where(self) -> tuple[str, list[Any]]:
        """Return conditions to append to a WHERE clause, each prefixed with AND, and their parameters."""
        clause = ""
        values = list[Any]()
        if self.policies is not None:
            policies, accounts = (
                ",".join("?" * len(indexes)) or "NULL" for indexes in (self.policies, self.accounts)
            )
            clause = f"AND (policy_index IN ({policies}) OR account_index IN ({accounts})) "
            values = [*sorted(self.policies), *sorted(self.accounts)]
        for condition, value in (
            ("state = ?", "active" if self.state == "suspended" else self.state or None),
            (
                "suspension = ?" if self.state == "active" else "suspension != ?",
                "" if self.state in ("active", "suspended") else None,
            ),
            (_CLINIC_FILTER, self.clinic or None),
            ("created_at >= ?", self.since),
            ("created_at < ?", self.before),
        ):
            if value is not None:
                clause = f"{clause}AND {condition} "
                values = [*values, value]
        return clause, values


ALL_LINKS = LinkFilter()
_CLINIC_FILTER = (
    "policy_index IN (SELECT patient_index FROM pair WHERE kind = 'policy' "
    "AND id IN (SELECT pair FROM record_clinic WHERE organization = ?))"
)


def patient_index(cipher: Cipher, policy_number: str) -> bytes:
    return cipher.blind("patient", policy_number)


def placeholder_for(account: str = "") -> str:
    """Return a unique account name for a patient whose own is unknown. `account` is a representative's."""
    return f"{account}/{secrets.token_hex(16)}"


def _is_missing(account: str) -> bool:
    return not account.partition("/")[0]


def add(
    tx: Transaction,
    cipher: Cipher,
    *,
    account: str,
    policy_number: str,
    consent: dict[str, Any],
    consent_hash: str,
    at: float,
    holder: Person | None = None,
    representative: str | None = None,
) -> int | None:
    """Create an active link and return its ID.

    Return None if the account, the policy or another policy number of the patient already has an active link.
    """
    lock_exclusive(tx)
    policy = patient_index(cipher, policy_number)
    account_index = cipher.blind("account", account)
    account_link = tx.execute(
        "SELECT 1 FROM link WHERE state = 'active' AND account_index = ?", (account_index,)
    ).fetchone()
    if account_link or active(tx, patient_store.group(tx, policy)):
        return None
    body = {"account": account, "policy_number": policy_number, "consent": consent, "holder": holder}
    body["representative"] = representative
    if cipher.was_erased(policy):  # the patient's records have been skipped since the erasure
        erased_records.request_reads(tx, cipher, policy)
        if erased_records.mark_complete(tx, cipher, policy):  # an earlier release did not list the records
            cursors.rewind_all(tx)
    id_ = insert_returning_id(
        tx,
        "link",
        policy_index=policy,
        account_index=account_index,
        state="active",
        age_limited=int(has_term(consent)),
        lacks_account=int(_is_missing(account)),
        body=_encrypt_body(cipher, policy, body),
        consent_hash=consent_hash,
        created_at=at,
    )
    link_counts.add_new(tx, [id_], at)
    return id_


def add_reviewed(tx: Transaction, cipher: Cipher, new: Sequence[StoredLink]) -> dict[str, int]:
    """Insert the first links of these accounts and policies, and return their IDs by policy number."""
    lock_exclusive(tx)
    by_account = {cipher.blind("account", link.account): link for link in new}
    rows = []
    for account, link in by_account.items():
        policy = patient_index(cipher, link.policy_number)
        body = _encrypt_body(cipher, policy, {name: getattr(link, name) for name in _BODY_FIELDS})
        details = (link.consent_hash, link.created_at, link.policy_pair, int(link.age_limited))
        rows.append((policy, account, "active", body, *details, int(_is_missing(link.account))))
    tx.executemany(
        "INSERT INTO link (policy_index, account_index, state, body, consent_hash, created_at, policy_pair, "
        "age_limited, lacks_account) VALUES (?,?,?,?,?,?,?,?,?)",
        rows,
    )
    query = "SELECT account_index, id FROM link WHERE account_index IN (?…)"
    ids = {
        by_account[account].policy_number: id_ for account, id_ in query_in(tx, query, (), sorted(by_account))
    }
    link_counts.add_new(tx, ids.values(), new[0].created_at)
    return ids


def add_waiting(
    tx: Transaction,
    cipher: Cipher,
    *,
    account: str,
    policy_number: str,
    consent: dict[str, Any],
    consent_hash: str,
    birth_date: str | None,
    at: float,
) -> int:
    """Store a link that could not be verified with EMIAS yet and return its ID.

    If an identical link is already waiting, return its ID instead.
    """
    lock_exclusive(tx)
    policy = patient_index(cipher, policy_number)
    account_index = cipher.blind("account", account)
    query = (
        "SELECT id FROM link WHERE state = 'waiting' AND policy_index = ? AND account_index = ? "
        "AND consent_hash = ?"
    )
    existing = tx.execute(query, (policy, account_index, consent_hash)).fetchone()
    if existing is not None:
        return int(existing[0])
    body = {"account": account, "policy_number": policy_number, "consent": consent, "birth_date": birth_date}
    return insert_returning_id(
        tx,
        "link",
        policy_index=policy,
        account_index=account_index,
        state="waiting",
        body=_encrypt_body(cipher, policy, body),
        consent_hash=consent_hash,
        created_at=at,
    )


def waiting(tx: Transaction, cipher: Cipher, limit: int) -> list[StoredLink]:
    """Return the links that still have to be verified with EMIAS, oldest first."""
    return _read(tx, cipher, "WHERE state = 'waiting' ORDER BY id LIMIT ?", limit)


def end_waiting(
    tx: Transaction, cipher: Cipher, link: StoredLink, rejection: dict[str, str] | None, at: float
) -> None:
    """Mark a waiting link as rejected, or delete it if `rejection` is None because it was replaced."""
    if rejection is None:
        tx.execute("DELETE FROM link WHERE id = ?", (link.id,))
        return
    policy = patient_index(cipher, link.policy_number)
    body = {
        "account": link.account,
        "policy_number": link.policy_number,
        "consent": link.consent,
        "refusal": rejection,
    }
    tx.execute(
        "UPDATE link SET state = 'refused', revoked_at = ?, body = ? WHERE id = ?",
        (at, _encrypt_body(cipher, policy, body), link.id),
    )


def _encrypt_body(cipher: Cipher, policy: bytes, body: dict[str, Any]) -> bytes:
    return cipher.encrypt("link", cipher.stable_index(policy).hex(), policy, msgspec.json.encode(body))


def _decrypt_body(cipher: Cipher, policy: bytes, body: bytes) -> Any:
    return orjson.loads(cipher.decrypt("link", cipher.stable_index(policy).hex(), policy, body))


def any_active(tx: Transaction) -> bool:
    """Return whether any link is active."""
    return tx.execute("SELECT 1 FROM link WHERE state = 'active' LIMIT 1").fetchone() is not None


def active(tx: Transaction, patients: Iterable[bytes]) -> set[bytes]:
    """Return the patients in `patients` that have an active link."""
    query = "SELECT policy_index FROM link WHERE state = 'active' AND policy_index IN (?…)"
    return {row[0] for row in query_in(tx, query, (), sorted(set(patients)))}


def statuses(tx: Transaction, cipher: Cipher, patients: Iterable[bytes]) -> dict[bytes, LinkStatus]:
    """Return the active links that are stored under exactly these policy numbers."""
    return _statuses(query_in(tx, f"{_STATUS_QUERY}(?…)", (), sorted(set(patients))), cipher)


def query_statuses(
    tx: Transaction, cipher: Cipher, pairs: Iterable[int]
) -> Deferred[dict[bytes, LinkStatus]]:
    """Query `statuses` for the patients of the given pairs."""
    query = f"{_STATUS_QUERY}(SELECT patient_index FROM pair WHERE id IN (?…))"
    rows = query_in(tx, query, (), sorted(set(pairs)))
    return lambda: _statuses(rows, cipher)


def _statuses(rows: Iterable[tuple[Any, ...]], cipher: Cipher) -> dict[bytes, LinkStatus]:
    return {
        row[2]: LinkStatus(
            row[0],
            Suspension(row[8]) if row[8] else None,
            _decrypt_row(row, cipher) if row[9] else None,
            decode_scope(row[11]),
            bool(row[12]),
        )
        for row in rows
    }


def _unsuspended(tx: Transaction, patients: Iterable[bytes]) -> set[bytes]:
    query = (
        "SELECT policy_index FROM link WHERE state = 'active' AND suspension = '' AND policy_index IN (?…)"
    )
    return {row[0] for row in query_in(tx, query, (), sorted(set(patients)))}


def query_linked_patients(tx: Transaction, pairs: Iterable[int]) -> Deferred[set[bytes]]:
    """Query which patients of the given pairs have an active link."""
    patients_query = "SELECT patient_index FROM pair WHERE id IN (?…)"
    query = f"SELECT policy_index FROM link WHERE state = 'active' AND policy_index IN ({patients_query})"
    rows = query_in(tx, query, (), sorted(set(pairs)))
    return lambda: {row[0] for row in rows}


def linked(tx: Transaction, patients: Iterable[bytes]) -> set[bytes]:
    """Return the patients whose records are expected to be in sync: their link is active and not suspended.

    Previous numbers are included (rule: former-numbers-count). To decide whether a record may be sent or
    shown, use `sync.pairs.consents.authorization.authorize` instead.
    """
    requested = set(patients)
    linked_directly = _unsuspended(tx, requested)
    if len(linked_directly) == len(requested) or not patient_store.query_any_renumbered(tx)():
        return linked_directly
    groups = patient_store.groups(tx, requested - linked_directly)
    linked_numbers = _unsuspended(tx, {number for group in groups.values() for number in group})
    return linked_directly | {
        patient for patient, group in groups.items() if not linked_numbers.isdisjoint(group)
    }


def is_excluded(tx: Transaction, cipher: Cipher, patient: bytes | None, *, personal: bool) -> bool:
    """Return whether the patient's records must not be stored because there is no active link.

    `personal` specifies whether the kind requires consent. The records of an erased patient always do.
    """
    return patient is not None and (personal or cipher.was_erased(patient)) and not linked(tx, [patient])


def page(
    tx: Transaction, cipher: Cipher, after: int, limit: int, chosen: LinkFilter = ALL_LINKS
) -> list[StoredLink]:
    """Return up to `limit` matching links with IDs above `after`, oldest first."""
    conditions, values = chosen.where()
    return _read(tx, cipher, f"WHERE id > ? {conditions}ORDER BY id LIMIT ?", after, *values, limit)


def of_patients(tx: Transaction, cipher: Cipher, patients: Iterable[bytes]) -> list[StoredLink]:
    """Return the active links of the given patients."""
    return _read(tx, cipher, "WHERE state = 'active' AND policy_index IN (?…) ORDER BY id", among=patients)


def all_for_patients(tx: Transaction, cipher: Cipher, patients: Iterable[bytes]) -> list[StoredLink]:
    """Return all links of the given patients, including inactive ones."""
    return _read(tx, cipher, "WHERE policy_index IN (?…) ORDER BY id", among=patients)


def all_for_account(tx: Transaction, cipher: Cipher, account: str) -> list[StoredLink]:
    """Return all links of an account, including inactive ones."""
    if not account:  # the waiting links without an account belong to different patients
        return []
    return _read(tx, cipher, "WHERE account_index = ? ORDER BY id", cipher.blind("account", account))


def revoked(
    tx: Transaction, cipher: Cipher, accounts: Iterable[str], numbers: Iterable[str]
) -> list[StoredLink]:
    """Return the revoked links that have one of these accounts or policy numbers."""
    clause = "WHERE state = 'revoked' AND {} IN (?…)"
    indexes = {
        "account_index": [cipher.blind("account", account) for account in accounts if account],
        "policy_index": [patient_index(cipher, number) for number in numbers],
    }
    found = (_read(tx, cipher, clause.format(column), among=among) for column, among in indexes.items())
    return list({link.id: link for part in found for link in part}.values())


def of_accounts(tx: Transaction, cipher: Cipher, accounts: Iterable[str]) -> list[StoredLink]:
    """Return the active links of the given accounts."""
    indexes = [cipher.blind("account", account) for account in accounts]
    return _read(tx, cipher, "WHERE state = 'active' AND account_index IN (?…) ORDER BY id", among=indexes)


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> StoredLink | None:
    return next(iter(_read(tx, cipher, "WHERE id = ?", id_)), None)


def _read(
    tx: Transaction, cipher: Cipher, clause: str, *values: object, among: Iterable[bytes] | None = None
) -> list[StoredLink]:
    """Load links. `clause` is appended to the SELECT, and `among` supplies the values for its ``(?…)``."""
    query = f"SELECT {_COLUMNS} FROM link {clause}"
    rows = tx.execute(query, values) if among is None else query_in(tx, query, (), sorted(set(among)))
    return [_decrypt_row(row, cipher) for row in rows]


def _decrypt_row(row: tuple[Any, ...], cipher: Cipher) -> StoredLink:
    id_, state, policy, body, consent_hash, created_at, revoked_at = row[:7]
    policy_pair, suspension, for_minor, suspended_at, scope = row[7:12]
    payload = _decrypt_body(cipher, policy, body)
    return StoredLink(
        id=id_,
        state=state,
        account=payload["account"],
        policy_number=payload["policy_number"],
        consent=payload["consent"],
        consent_hash=consent_hash,
        created_at=created_at,
        revoked_at=revoked_at,
        birth_date=payload.get("birth_date"),
        rejection=payload.get("refusal"),
        holder=msgspec.convert(payload.get("holder"), Person | None),
        policy_pair=policy_pair,
        confirmed={
            int(pair): msgspec.convert(person, Person)
            for pair, person in payload.get("confirmed", {}).items()
        },
        previous_numbers=payload.get("previous_numbers", []),
        suspension=Suspension(suspension) if suspension else None,
        suspended_at=suspended_at if suspension else None,
        age_limited=bool(for_minor),
        death_dismissed=payload.get("death_dismissed", False),
        representative=payload.get("representative"),
        had_no_account=payload.get("had_no_account", False),
        scope=decode_scope(scope),
        withdrawal_reason=payload.get("withdrawal_reason", ""),
    )


def save(tx: Transaction, cipher: Cipher, changed: Sequence[StoredLink]) -> None:
    """Store changes to active links. The links may exchange their policy numbers."""
    if not changed:
        return
    lock_exclusive(tx)  # Exclusive lock: sends in progress finish first, and later ones see the change.
    with link_counts.changing(tx, "id", [link.id for link in changed]):
        _update(tx, cipher, changed)


def _update(tx: Transaction, cipher: Cipher, changed: Sequence[StoredLink]) -> None:
    # Take the links out of the unique index on the policy number first.
    tx.executemany("UPDATE link SET state = 'waiting' WHERE id = ?", [(link.id,) for link in changed])
    for link in changed:
        policy = patient_index(cipher, link.policy_number)
        body = _encrypt_body(cipher, policy, {name: getattr(link, name) for name in _BODY_FIELDS})
        tx.execute(
            "UPDATE link SET state = 'active', policy_index = ?, body = ?, policy_pair = ?, suspension = ?, "
            "age_limited = ?, suspended_at = ?, unread = 1 WHERE id = ?",
            (
                policy,
                body,
                link.policy_pair,
                str(link.suspension or ""),
                int(link.age_limited),
                link.suspended_at,
                link.id,
            ),
        )


def save_account(tx: Transaction, cipher: Cipher, link: StoredLink) -> None:
    """Store an active link whose account has changed."""
    save(tx, cipher, [link])
    query = "UPDATE link SET account_index = ?, lacks_account = ? WHERE id = ?"
    tx.execute(query, (cipher.blind("account", link.account), int(_is_missing(link.account)), link.id))


def ids_of_policies(tx: Transaction, pairs: Iterable[int], patients: Iterable[bytes]) -> set[int]:
    """Return the active links that belong to one of these policy pairs or policy numbers."""
    query = "SELECT id, state FROM link WHERE {} IN (?…)"
    by_pair = query_in(tx, query.format("policy_pair"), (), sorted(set(pairs)))
    by_number = query_in(tx, query.format("policy_index"), (), sorted(set(patients)))
    return {id_ for id_, state in (*by_pair, *by_number) if state == "active"}


def mark_read(tx: Transaction) -> bool:
    """Clear the unread mark of a batch of links that need no more reads. Return False if there were none.

    Creating or saving a link sets the mark, so `pairs.ids_unread` never has to check the other links.
    """
    query = (
        f"SELECT id FROM ({UNREAD_LINKS}) AS link WHERE NOT EXISTS (SELECT 1 FROM pair WHERE {AWAITS_READ})"
    )
    ids = [row[0] for row in tx.execute(query)]
    query_in(tx, "UPDATE link SET unread = 0 WHERE id IN (?…)", (), sorted(ids))
    return bool(ids)


def ids_unreviewed(tx: Transaction, limit: int) -> list[int]:
    """Return active links that have had no review yet."""
    query = "SELECT id FROM link WHERE policy_pair IS NULL AND state = 'active' LIMIT ?"
    return [row[0] for row in tx.execute(query, (limit,))]


def age_limited(tx: Transaction, cipher: Cipher, after: int, limit: int) -> list[StoredLink]:
    """Return the next active links that were given for a minor or for a limited term."""
    return _read(
        tx, cipher, "WHERE id > ? AND age_limited = 1 AND state = 'active' ORDER BY id LIMIT ?", after, limit
    )


def active_after(tx: Transaction, cipher: Cipher, after: int, limit: int) -> list[StoredLink]:
    """Return the next active links, including suspended ones."""
    return _read(tx, cipher, "WHERE id > ? AND state = 'active' ORDER BY id LIMIT ?", after, limit)


def revoke(tx: Transaction, id_: int, at: float) -> bytes | None:
    """Revoke an active or waiting link. Return its patient index, or None if there is no such link."""
    lock_exclusive(tx)  # Exclusive lock: sends in progress finish first, and later ones see the revoked link.
    query = (
        "UPDATE link SET state = 'revoked', revoked_at = ? WHERE id = ? AND state IN ('active', 'waiting') "
        "RETURNING policy_index"
    )
    with link_counts.changing(tx, "id", [id_]):
        row = tx.execute(query, (at, id_)).fetchone()
    tx.execute("DELETE FROM policy_check WHERE link = ?", (id_,))
    return row[0] if row else None


def set_withdrawal_reason(tx: Transaction, cipher: Cipher, id_: int, reason: str) -> None:
    """Add the reason to a revoked link's body, which is encrypted with the patient's key."""
    policy, body = tx.execute("SELECT policy_index, body FROM link WHERE id = ?", (id_,)).fetchone()
    payload = _decrypt_body(cipher, policy, body) | {"withdrawal_reason": reason}
    tx.execute("UPDATE link SET body = ? WHERE id = ?", (_encrypt_body(cipher, policy, payload), id_))


def set_scope(tx: Transaction, id_: int, scope: Scope) -> None:
    """Record the scope of an online consent, so that it can be checked and counted without decryption."""
    tx.execute("UPDATE link SET recipients = ? WHERE id = ?", (scope.encode(), id_))


def count_by_scope(tx: Transaction) -> list[tuple[Scope | None, int]]:
    """Count the active links by the scope of their consents, which is None for a paper."""
    query = "SELECT recipients, COUNT(*) FROM link WHERE state = 'active' GROUP BY recipients"
    return [(decode_scope(scope), int(count)) for scope, count in tx.execute(query)]


def set_receipt(tx: Transaction, id_: int, digest: str) -> None:
    tx.execute("UPDATE link SET receipt = ? WHERE id = ?", (digest, id_))


def receipt_of(tx: Transaction, id_: int) -> str | None:
    """Return the hash of the terms under which a link was withdrawn, or None."""
    row = tx.execute("SELECT receipt FROM link WHERE id = ?", (id_,)).fetchone()
    return None if row is None else row[0]
