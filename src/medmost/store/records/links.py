"""Links between a Gosuslugi account and an OMS policy, with the consent they rest on."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec
import orjson

from medmost.crypto.cipher import Cipher
from medmost.store.records import cursors
from medmost.store.records import patients as people
from medmost.store.rows import insert_numbered
from medmost.store.transaction import Asked, Transaction, alone, ask_of


class Link(msgspec.Struct, kw_only=True):
    id: int
    state: str
    account: str  # ЕСИА oid
    policy_number: str
    consent: dict[str, Any]
    consent_hash: str
    created_at: float
    revoked_at: float | None
    birth_date: str | None = None
    """Of a link that waits: YYYY-MM-DD, where the list of consents told it."""
    refusal: dict[str, str] | None = None
    """Of a link that waited in vain: `code`, and why in `ru` and `en`."""


class LinkFilter(msgspec.Struct, frozen=True, kw_only=True):
    """What a list of links is narrowed by; None and an empty text leave all in.

    `policies`, `accounts`: indexes that name a person; a link is theirs by any of them. `clinic`: the OID of
    the patient's clinic. `since`, `before`: when the link was made (UTC seconds).
    """

    state: str = ""
    clinic: str = ""
    policies: frozenset[bytes] | None = None
    accounts: frozenset[bytes] = frozenset()
    since: float | None = None
    before: float | None = None

    def where(self) -> tuple[str, list[Any]]:
        """Returns conditions for the end of a WHERE, each after AND, and their values."""
        text, values = "", list[Any]()
        if self.policies is not None:
            policies, accounts = (
                ",".join("?" * len(some)) or "NULL" for some in (self.policies, self.accounts)
            )
            text = f"AND (policy_index IN ({policies}) OR account_index IN ({accounts})) "
            values = [*sorted(self.policies), *sorted(self.accounts)]
        for condition, value in (
            ("state = ?", self.state or None),
            (_OF_CLINIC, self.clinic or None),
            ("created_at >= ?", self.since),
            ("created_at < ?", self.before),
        ):
            if value is not None:
                text, values = f"{text}AND {condition} ", [*values, value]
        return text, values


ALL_LINKS = LinkFilter()
_OF_CLINIC = (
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
    """The new link's id; None where account, policy or a former number of it has an active link."""
    alone(tx)
    policy = patient_index(cipher, policy_number)
    owner = cipher.blind("account", account)
    held = tx.execute("SELECT 1 FROM link WHERE state = 'active' AND account_index = ?", (owner,)).fetchone()
    if held or active(tx, people.group(tx, policy)):
        return None
    body = {"account": account, "policy_number": policy_number, "consent": consent}
    if cipher.was_erased(policy):  # their records were left out until now
        cursors.read_again(tx)
    return insert_numbered(
        tx, "link", policy_index=policy, account_index=owner, state="active",
        body=_sealed(cipher, policy, body), consent_hash=consent_hash, created_at=at,
    )  # fmt: skip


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
    """Keeps a link that EMIAS could not be asked about. Returns its id; the same one waits only once."""
    alone(tx)
    policy, owner = patient_index(cipher, policy_number), cipher.blind("account", account)
    query = (
        "SELECT id FROM link WHERE state = 'waiting' AND policy_index = ? AND account_index = ? "
        "AND consent_hash = ?"
    )
    there = tx.execute(query, (policy, owner, consent_hash)).fetchone()
    if there is not None:
        return int(there[0])
    body = {"account": account, "policy_number": policy_number, "consent": consent, "birth_date": birth_date}
    return insert_numbered(
        tx, "link", policy_index=policy, account_index=owner, state="waiting",
        body=_sealed(cipher, policy, body), consent_hash=consent_hash, created_at=at,
    )  # fmt: skip


def waiting(tx: Transaction, cipher: Cipher, limit: int) -> list[Link]:
    """The links that EMIAS is still to be asked about, oldest first."""
    return _read(tx, cipher, "WHERE state = 'waiting' ORDER BY id LIMIT ?", limit)


def end_waiting(
    tx: Transaction, cipher: Cipher, link: Link, refusal: dict[str, str] | None, at: float
) -> None:
    """Ends the wait of a link. Without a refusal nothing of it stays: another one was made in its place."""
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
        (at, _sealed(cipher, policy, body), link.id),
    )


def _sealed(cipher: Cipher, policy: bytes, body: dict[str, Any]) -> bytes:
    return cipher.seal("link", cipher.steady(policy).hex(), policy, orjson.dumps(body))


def any_active(tx: Transaction) -> bool:
    """Is anybody linked at all?"""
    return tx.execute("SELECT 1 FROM link WHERE state = 'active' LIMIT 1").fetchone() is not None


def active(tx: Transaction, patients: Iterable[bytes]) -> set[bytes]:
    """Which of these patients have a link in force."""
    query = "SELECT policy_index FROM link WHERE state = 'active' AND policy_index IN (?…)"
    return {row[0] for row in ask_of(tx, query, (), sorted(set(patients)))}


def ask_of_pairs(tx: Transaction, pairs: Iterable[int]) -> Asked[set[bytes]]:
    """Which patients of these pairs have a link in force."""
    whose = "SELECT patient_index FROM pair WHERE id IN (?…)"
    query = f"SELECT policy_index FROM link WHERE state = 'active' AND policy_index IN ({whose})"  # noqa: S608  # constants
    rows = ask_of(tx, query, (), sorted(set(pairs)))
    return lambda: {row[0] for row in rows}


def linked(tx: Transaction, patients: Iterable[bytes]) -> set[bytes]:
    """Which of these have a link in force by any number of the same person's, former ones too
    (rule: former-numbers-count)."""
    wanted = set(patients)
    found = active(tx, wanted)
    if len(found) == len(wanted) or not people.ask_any_former(tx)():
        return found
    groups = {patient: people.group(tx, patient) for patient in wanted - found}
    others = active(tx, {number for group in groups.values() for number in group})
    return found | {patient for patient, group in groups.items() if not others.isdisjoint(group)}


def is_left_out(tx: Transaction, cipher: Cipher, patient: bytes | None, *, personal: bool) -> bool:
    """Tells whether nothing of a patient's records may be kept now.

    `personal`: they are of a kind that needs a consent. Those of a person who was erased always do.
    """
    return patient is not None and (personal or cipher.was_erased(patient)) and not linked(tx, [patient])


def listed(tx: Transaction, cipher: Cipher) -> list[Link]:
    return _read(tx, cipher, "ORDER BY id")


def page(
    tx: Transaction, cipher: Cipher, after: int, limit: int, chosen: LinkFilter = ALL_LINKS
) -> list[Link]:
    """The links behind this id, oldest first; `limit` of them at most."""
    narrowed, values = chosen.where()
    return _read(tx, cipher, f"WHERE id > ? {narrowed}ORDER BY id LIMIT ?", after, *values, limit)


def of_patients(tx: Transaction, cipher: Cipher, patients: Iterable[bytes]) -> list[Link]:
    """The links in force of these patients."""
    return _read(tx, cipher, "WHERE state = 'active' AND policy_index IN (?…) ORDER BY id", among=patients)


def ever_of_patients(tx: Transaction, cipher: Cipher, patients: Iterable[bytes]) -> list[Link]:
    """The links of these patients, ended ones too."""
    return _read(tx, cipher, "WHERE policy_index IN (?…) ORDER BY id", among=patients)


def ever_of_account(tx: Transaction, cipher: Cipher, account: str) -> list[Link]:
    """The links of an account, ended ones too."""
    return _read(tx, cipher, "WHERE account_index = ? ORDER BY id", cipher.blind("account", account))


def of_accounts(tx: Transaction, cipher: Cipher, accounts: Iterable[str]) -> list[Link]:
    """The links in force of these accounts."""
    owners = [cipher.blind("account", account) for account in accounts]
    return _read(tx, cipher, "WHERE state = 'active' AND account_index IN (?…) ORDER BY id", among=owners)


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> Link | None:
    return next(iter(_read(tx, cipher, "WHERE id = ?", id_)), None)


def _read(
    tx: Transaction, cipher: Cipher, which: str, *values: object, among: Iterable[bytes] | None = None
) -> list[Link]:
    """Returns links. `which` ends the statement; `among`: what ``(?…)`` stands for in it."""
    columns = "id, state, policy_index, body, consent_hash, created_at, revoked_at"
    query = f"SELECT {columns} FROM link {which}"  # noqa: S608  # our own words
    rows = tx.execute(query, values) if among is None else ask_of(tx, query, (), sorted(set(among)))
    return [_opened(row, cipher) for row in rows]


def _opened(row: tuple[Any, ...], cipher: Cipher) -> Link:
    id_, state, policy, body, consent_hash, created, revoked = row
    told = orjson.loads(cipher.open("link", cipher.steady(policy).hex(), policy, body))
    return Link(
        id=id_, state=state, account=told["account"], policy_number=told["policy_number"],
        consent=told["consent"],
        consent_hash=consent_hash, created_at=created, revoked_at=revoked,
        birth_date=told.get("birth_date"), refusal=told.get("refusal"),
    )  # fmt: skip


def revoke(tx: Transaction, id_: int, at: float) -> bytes | None:
    """Ends a link, or its wait; the patient it stood for, or None when there is no such link."""
    alone(tx)  # exclusive: sends that have begun finish first, later ones see the revoked link
    row = tx.execute(
        "UPDATE link SET state = 'revoked', revoked_at = ? WHERE id = ? AND state IN ('active', 'waiting') "
        "RETURNING policy_index",
        (at, id_),
    ).fetchone()
    tx.execute("DELETE FROM policy_check WHERE link = ?", (id_,))
    return row[0] if row else None
