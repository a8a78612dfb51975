"""Storage for links between a Gosuslugi account and an OMS policy, and for the consent behind each link."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec
import orjson

from medmost.crypto.cipher import Cipher
from medmost.store.records import cursors
from medmost.store.records import patients as patient_store
from medmost.store.rows import insert_numbered
from medmost.store.transaction import Asked, Transaction, alone, ask_of


class Link(msgspec.Struct, kw_only=True):
    id: int
    state: str
    account: str  # ESIA user ID (oid)
    policy_number: str
    consent: dict[str, Any]
    consent_hash: str
    created_at: float
    revoked_at: float | None
    birth_date: str | None = None
    """For a waiting link, the birth date (YYYY-MM-DD) if the consent list included it."""
    refusal: dict[str, str] | None = None
    """For a link that was rejected after waiting, the error `code` and the message in `ru` and `en`."""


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
        clause, values = "", list[Any]()
        if self.policies is not None:
            policies, accounts = (
                ",".join("?" * len(indexes)) or "NULL" for indexes in (self.policies, self.accounts)
            )
            clause = f"AND (policy_index IN ({policies}) OR account_index IN ({accounts})) "
            values = [*sorted(self.policies), *sorted(self.accounts)]
        for condition, value in (
            ("state = ?", self.state or None),
            (_CLINIC_FILTER, self.clinic or None),
            ("created_at >= ?", self.since),
            ("created_at < ?", self.before),
        ):
            if value is not None:
                clause, values = f"{clause}AND {condition} ", [*values, value]
        return clause, values


ALL_LINKS = LinkFilter()
_CLINIC_FILTER = (
    "policy_index IN (SELECT patient_index FROM pair WHERE kind = 'policy' "
    "AND id IN (SELECT pair FROM record_clinic WHERE organization = ?))"
)


def patient_index(cipher: Cipher, policy_number: str) -> bytes:
    return cipher.blind("patient", policy_number)


def add(
    tx: Transaction,
    cipher: Cipher,
    *,
    account: str,
    policy_number: str,
    consent: dict[str, Any],
    consent_hash: str,
    at: float,
) -> int | None:
    """Create an active link and return its ID.

    Return None if the account, the policy or another policy number of the patient already has an active link.
    """
    alone(tx)
    policy = patient_index(cipher, policy_number)
    account_index = cipher.blind("account", account)
    account_link = tx.execute(
        "SELECT 1 FROM link WHERE state = 'active' AND account_index = ?", (account_index,)
    ).fetchone()
    if account_link or active(tx, patient_store.group(tx, policy)):
        return None
    body = {"account": account, "policy_number": policy_number, "consent": consent}
    if cipher.was_erased(policy):  # the patient's records have been skipped since the erasure
        cursors.rewind_all(tx)
    return insert_numbered(
        tx,
        "link",
        policy_index=policy,
        account_index=account_index,
        state="active",
        body=_encrypt_body(cipher, policy, body),
        consent_hash=consent_hash,
        created_at=at,
    )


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
    alone(tx)
    policy, account_index = patient_index(cipher, policy_number), cipher.blind("account", account)
    query = (
        "SELECT id FROM link WHERE state = 'waiting' AND policy_index = ? AND account_index = ? "
        "AND consent_hash = ?"
    )
    existing = tx.execute(query, (policy, account_index, consent_hash)).fetchone()
    if existing is not None:
        return int(existing[0])
    body = {"account": account, "policy_number": policy_number, "consent": consent, "birth_date": birth_date}
    return insert_numbered(
        tx,
        "link",
        policy_index=policy,
        account_index=account_index,
        state="waiting",
        body=_encrypt_body(cipher, policy, body),
        consent_hash=consent_hash,
        created_at=at,
    )


def waiting(tx: Transaction, cipher: Cipher, limit: int) -> list[Link]:
    """Return the links that still have to be verified with EMIAS, oldest first."""
    return _read(tx, cipher, "WHERE state = 'waiting' ORDER BY id LIMIT ?", limit)


def end_waiting(
    tx: Transaction, cipher: Cipher, link: Link, refusal: dict[str, str] | None, at: float
) -> None:
    """Mark a waiting link as rejected, or delete it if `refusal` is None because another link replaced it."""
    if refusal is None:
        tx.execute("DELETE FROM link WHERE id = ?", (link.id,))
        return
    policy = patient_index(cipher, link.policy_number)
    body = {
        "account": link.account,
        "policy_number": link.policy_number,
        "consent": link.consent,
        "refusal": refusal,
    }
    tx.execute(
        "UPDATE link SET state = 'refused', revoked_at = ?, body = ? WHERE id = ?",
        (at, _encrypt_body(cipher, policy, body), link.id),
    )


def _encrypt_body(cipher: Cipher, policy: bytes, body: dict[str, Any]) -> bytes:
    return cipher.seal("link", cipher.steady(policy).hex(), policy, orjson.dumps(body))


def any_active(tx: Transaction) -> bool:
    """Return whether any link is active."""
    return tx.execute("SELECT 1 FROM link WHERE state = 'active' LIMIT 1").fetchone() is not None


def active(tx: Transaction, patients: Iterable[bytes]) -> set[bytes]:
    """Return the patients in `patients` that have an active link."""
    query = "SELECT policy_index FROM link WHERE state = 'active' AND policy_index IN (?…)"
    return {row[0] for row in ask_of(tx, query, (), sorted(set(patients)))}


def query_linked_patients(tx: Transaction, pairs: Iterable[int]) -> Asked[set[bytes]]:
    """Query which patients of the given pairs have an active link."""
    patients_query = "SELECT patient_index FROM pair WHERE id IN (?…)"
    query = f"SELECT policy_index FROM link WHERE state = 'active' AND policy_index IN ({patients_query})"  # noqa: S608  # interpolates only constants
    rows = ask_of(tx, query, (), sorted(set(pairs)))
    return lambda: {row[0] for row in rows}


def linked(tx: Transaction, patients: Iterable[bytes]) -> set[bytes]:
    """Return the patients that have an active link under any of their policy numbers.

    Previous numbers are included (rule: former-numbers-count).
    """
    requested = set(patients)
    linked_directly = active(tx, requested)
    if len(linked_directly) == len(requested) or not patient_store.query_any_renumbered(tx)():
        return linked_directly
    groups = {patient: patient_store.group(tx, patient) for patient in requested - linked_directly}
    linked_numbers = active(tx, {number for group in groups.values() for number in group})
    return linked_directly | {
        patient for patient, group in groups.items() if not linked_numbers.isdisjoint(group)
    }


def is_excluded(tx: Transaction, cipher: Cipher, patient: bytes | None, *, personal: bool) -> bool:
    """Return whether the patient's records must not be stored because there is no active link.

    `personal` specifies whether the kind requires consent. The records of an erased patient always do.
    """
    return patient is not None and (personal or cipher.was_erased(patient)) and not linked(tx, [patient])


def list_all(tx: Transaction, cipher: Cipher) -> list[Link]:
    return _read(tx, cipher, "ORDER BY id")


def page(
    tx: Transaction, cipher: Cipher, after: int, limit: int, chosen: LinkFilter = ALL_LINKS
) -> list[Link]:
    """Return up to `limit` matching links with IDs above `after`, oldest first."""
    conditions, values = chosen.where()
    return _read(tx, cipher, f"WHERE id > ? {conditions}ORDER BY id LIMIT ?", after, *values, limit)


def of_patients(tx: Transaction, cipher: Cipher, patients: Iterable[bytes]) -> list[Link]:
    """Return the active links of the given patients."""
    return _read(tx, cipher, "WHERE state = 'active' AND policy_index IN (?…) ORDER BY id", among=patients)


def all_for_patients(tx: Transaction, cipher: Cipher, patients: Iterable[bytes]) -> list[Link]:
    """Return all links of the given patients, including inactive ones."""
    return _read(tx, cipher, "WHERE policy_index IN (?…) ORDER BY id", among=patients)


def all_for_account(tx: Transaction, cipher: Cipher, account: str) -> list[Link]:
    """Return all links of an account, including inactive ones."""
    return _read(tx, cipher, "WHERE account_index = ? ORDER BY id", cipher.blind("account", account))


def of_accounts(tx: Transaction, cipher: Cipher, accounts: Iterable[str]) -> list[Link]:
    """Return the active links of the given accounts."""
    indexes = [cipher.blind("account", account) for account in accounts]
    return _read(tx, cipher, "WHERE state = 'active' AND account_index IN (?…) ORDER BY id", among=indexes)


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> Link | None:
    return next(iter(_read(tx, cipher, "WHERE id = ?", id_)), None)


def _read(
    tx: Transaction, cipher: Cipher, clause: str, *values: object, among: Iterable[bytes] | None = None
) -> list[Link]:
    """Load links. `clause` is appended to the SELECT, and `among` supplies the values for its ``(?…)``."""
    columns = "id, state, policy_index, body, consent_hash, created_at, revoked_at"
    query = f"SELECT {columns} FROM link {clause}"  # noqa: S608  # interpolates only constants
    rows = tx.execute(query, values) if among is None else ask_of(tx, query, (), sorted(set(among)))
    return [_decrypt_row(row, cipher) for row in rows]


def _decrypt_row(row: tuple[Any, ...], cipher: Cipher) -> Link:
    id_, state, policy, body, consent_hash, created_at, revoked_at = row
    payload = orjson.loads(cipher.open("link", cipher.steady(policy).hex(), policy, body))
    return Link(
        id=id_,
        state=state,
        account=payload["account"],
        policy_number=payload["policy_number"],
        consent=payload["consent"],
        consent_hash=consent_hash,
        created_at=created_at,
        revoked_at=revoked_at,
        birth_date=payload.get("birth_date"),
        refusal=payload.get("refusal"),
    )


def revoke(tx: Transaction, id_: int, at: float) -> bytes | None:
    """Revoke an active or waiting link. Return its patient index, or None if there is no such link."""
    alone(tx)  # Exclusive lock: sends in progress finish first, and later ones see the revoked link.
    row = tx.execute(
        "UPDATE link SET state = 'revoked', revoked_at = ? WHERE id = ? AND state IN ('active', 'waiting') "
        "RETURNING policy_index",
        (at, id_),
    ).fetchone()
    tx.execute("DELETE FROM policy_check WHERE link = ?", (id_,))
    return row[0] if row else None
