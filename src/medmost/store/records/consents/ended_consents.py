"""Evidence of ended consents, which an import must not restore (rule: withdrawal-stays).

A revoked link is its own evidence. The table `consent_mark` stores the evidence that has no link: after an
erasure or a rollback, and for a paper that was presented while the patient had another consent.

A mark is a keyed digest of a patient, or of a patient and a paper. It can be computed only if the account or
the policy number is presented again, so it can outlive an erasure.
"""

import hmac
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from math import inf
from typing import Any, NamedTuple

from medmost.crypto.cipher import Cipher
from medmost.domain.consents.consent import AgeLimits, age, moscow_date
from medmost.domain.consents.consent_papers import paper_key, signing_day, stated_signing_day
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.transaction import Transaction, query_in


class Paper(NamedTuple):
    """A consent and its patient. `birth_date` distinguishes successive holders of one policy number."""

    account: str
    policy_number: str
    birth_date: str | None
    consent: dict[str, Any]
    is_childs: bool = False  # the account may be a representative's, so it does not identify the patient

    @classmethod
    def of(cls, link: StoredLink) -> Paper:
        born = link.holder.birth_date if link.holder else link.birth_date
        is_minor = born is not None and 0 <= age(born, link.consented_at) < AgeLimits().representation_ends
        is_childs = is_minor and link.consent.get("by") != "esia"
        return cls(link.listed_account, link.policy_number, born, link.consent, is_childs)


def _mark(secret: bytes, text: str) -> str:
    return hmac.digest(secret, f"consent {text}".encode(), "sha256")[:16].hex()


def _erasure_mark(cipher: Cipher, patient: bytes) -> str:
    return _mark(cipher.stable_index(patient), "erased")


def _marks(cipher: Cipher, paper: Paper, key: str = "", *, to_store: bool = False) -> list[str]:
    """Return the marks of the patient's document with this key or, without a key, those of the patient.

    The marks without a birth date outlast its correction. An account that an officer has typed may be a
    stranger's, so it is stored only with the birth date or the policy.
    """
    account = cipher.stable_index(cipher.blind("account", paper.account))
    policy = cipher.stable_index(links.patient_index(cipher, paper.policy_number))
    secrets = (account, policy) if paper.account else (policy,)
    marks = [_mark(secret, f"{paper.birth_date} {key}") for secret in secrets]
    if to_store or not paper.account:
        marks.append(_mark(policy, f"any account {key}"))
    if paper.account and not paper.is_childs:
        marks.append(_mark(policy, f"account {paper.account} {key}"))
        if not to_store or paper.consent.get("by") == "esia":
            marks.append(_mark(account, key))
    return marks


def paper_marks(cipher: Cipher, paper: Paper) -> set[str]:
    """Return the marks which record that this paper has been presented."""
    keys = {paper_key(paper.consent), paper_key(paper.consent, with_dates=False)} - {""}
    return {mark for key in keys for mark in _marks(cipher, paper, key, to_store=True)}


def link_marks(cipher: Cipher, link: StoredLink) -> set[str]:
    """Return the marks which record that a link has ended, with every consent that it ever had."""
    marks = set[str]()
    for number in (link.policy_number, *link.previous_numbers):
        paper = Paper.of(link)._replace(policy_number=number)
        marks.update(_marks(cipher, paper, to_store=True))
        consent: object = link.consent
        while isinstance(consent, dict):
            marks |= paper_marks(cipher, paper._replace(consent=consent))
            consent = consent.get("previous")
    return marks


def erasure_marks(tx: Transaction, cipher: Cipher, patients: frozenset[bytes]) -> list[str]:
    """Return the marks that must replace the links of a patient who is about to be erased."""
    marks = {_erasure_mark(cipher, patient) for patient in patients}
    for link in links.all_for_patients(tx, cipher, patients):
        marks |= link_marks(cipher, link)
    return sorted(marks)


def add(tx: Transaction, marks: Iterable[str], at: float) -> None:
    """Store marks. An existing mark retains the later time."""
    tx.executemany(
        "INSERT INTO consent_mark (mark, at) VALUES (?,?) "
        "ON CONFLICT (mark) DO UPDATE SET at = excluded.at WHERE consent_mark.at < excluded.at",
        [(mark, at) for mark in sorted(set(marks))],
    )


class ConsentHistory:
    """The ended consents of the patients in `papers`, as they were known before the time `before`."""

    def __init__(self, tx: Transaction, cipher: Cipher, papers: Sequence[Paper], before: float = inf) -> None:
        self._tx = tx
        self._cipher = cipher
        self._before = before
        wanted = {
            mark
            for paper in papers
            for mark in (*self._patient_marks(paper), *_marks(cipher, paper, paper_key(paper.consent)))
        }
        found = list(query_in(tx, "SELECT at, mark FROM consent_mark WHERE mark IN (?…)", (), sorted(wanted)))
        accounts = [paper.account for paper in papers]
        numbers = [paper.policy_number for paper in papers]
        for link in links.revoked(tx, cipher, accounts, numbers):
            found += [(link.revoked_at or link.created_at, mark) for mark in link_marks(cipher, link)]
        self._times: dict[str, float] = {mark: at for at, mark in sorted(found) if at < before}

    def ended_at(self, paper: Paper) -> float | None:
        """Return the time of the patient's last withdrawal or erasure, or None if there was none."""
        times = [*map(self._times.get, self._patient_marks(paper)), self._unmarked_erasure(paper)]
        return max((at for at in times if at is not None), default=None)

    def is_outdated(self, paper: Paper) -> bool:
        """Return whether a consent of the patient has ended, and nothing shows that this paper is newer.

        The date of signing decides. If it is unknown or is the day on which the consent ended, the paper must
        name a document that has not been presented before. A later first day proves nothing either, because
        a paper can be signed in advance.
        """
        ended_at = self.ended_at(paper)
        if ended_at is None:
            return False
        signed = signing_day(paper.consent)
        key = paper_key(paper.consent)
        if signed is None and self._unmarked_erasure(paper) is not None:
            return True  # the earlier documents are unknown
        # The clinic's software may date a paper by Moscow time or by UTC.
        last_days = (datetime.fromtimestamp(ended_at, UTC).date(), moscow_date(ended_at))
        if signed is not None and signed < last_days[0]:
            return True
        if signed not in last_days and stated_signing_day(paper.consent):
            return False
        marks = _marks(self._cipher, paper, key)
        return not key or any(self._times.get(mark, inf) <= ended_at for mark in marks)

    def _patient_marks(self, paper: Paper) -> list[str]:
        patient = links.patient_index(self._cipher, paper.policy_number)
        return [*_marks(self._cipher, paper), _erasure_mark(self._cipher, patient)]

    def _unmarked_erasure(self, paper: Paper) -> float | None:
        """Return the latest possible time of an erasure by an earlier release, which stored no marks."""
        cipher = self._cipher
        patient = links.patient_index(cipher, paper.policy_number)
        if not cipher.was_erased(patient) or _erasure_mark(cipher, patient) in self._times:
            return None
        # The paths of all generations of a key start alike. Without patient keys, an erasure has no paths.
        pattern = f"% {cipher.erasure_marker(patient)[:6]}%"
        query = "SELECT at FROM erasure WHERE ways = '' OR ' ' || ways LIKE ?"
        return max((at for (at,) in self._tx.execute(query, (pattern,)) if at < self._before), default=0.0)
