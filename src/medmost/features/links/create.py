"""The one way in for a link, whoever brings it: an operator with a paper, or the citizen."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.values.normalize import policy_number
from medmost.features.links.consent_wording import is_consent
from medmost.store.records import links, pairs, patients
from medmost.store.transaction import Transaction
from medmost.sync.inbound.policy_changes import compare_linked, extend_account_link
from medmost.sync.pairs.clinics import index_clinics
from medmost.sync.pairs.context import Context

TAKEN: Final = (
    "MM-LINK-TAKEN",
    "этот полис или эта учётная запись уже подключены: сначала отзовите прежнее подключение",
    "this policy or this account is linked already: end the former link first",
)

NO_CONSENT: Final = (
    "MM-LINK-CONSENT",
    "нет действующего согласия: укажите текст согласия или номер бумажного бланка",
    "there is no consent in effect: enter its text or the number of the paper form",
)


class LinkRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Who wants which policy linked, on what consent. `account` is an ЕСИА oid."""

    account: str
    policy_number: str
    consent: dict[str, Any]
    consent_hash: str
    proven: bool = False
    """The account is known to be the holder's: a link of the same policy to a former account gives way."""


class Opened(msgspec.Struct, frozen=True):
    """A new link, and those of former accounts that gave way to it."""

    id: int
    ended: list[int]


def open_link(tx: Transaction, context: Context, wish: LinkRequest) -> Opened:
    """Links. The caller writes it into the journal in the same transaction.

    Raises:
        Refused: MM-LINK-POLICY, MM-LINK-ACCOUNT: no such numbers; MM-LINK-CONSENT: nobody has consented;
            MM-LINK-TAKEN: linked already.
    """
    check_wish(wish)
    now = context.clock.now()
    present = extend_account_link(tx, context, wish.account, wish.policy_number, proven=wish.proven)
    if present is not None:
        return Opened(present, [])
    ended = _give_way(tx, context, wish, now) if wish.proven else []
    id_ = links.add(
        tx,
        context.cipher,
        account=wish.account,
        policy_number=wish.policy_number,
        consent=wish.consent,
        consent_hash=wish.consent_hash,
        at=now,
    )
    if id_ is None:
        raise refused(*TAKEN)
    patient = links.patient_index(context.cipher, wish.policy_number)
    compare_linked(tx, context, patient, chosen=wish.proven)
    policies = pairs.by_ids(tx, context.cipher, pairs.ids_of_patient(tx, patient, ["policy"]))
    index_clinics(tx, policies.values())
    return Opened(id_, ended)


def refused(code: str, ru: str, en: str, field: str | None = None) -> Refused:
    """Makes the refusal of a link; `field` is the one that has to be put right."""
    return Refused(code, ru, en, field=field)


def check_wish(wish: LinkRequest) -> None:
    """Refuses numbers that are none, and a link without a consent; raises as `open_link`."""
    policy, oid = wish.policy_number, wish.account
    if policy_number(policy) != policy:
        ru = "номер полиса — это 16 цифр, у временного свидетельства — 9"
        raise refused(
            "MM-LINK-POLICY", ru, "a policy number has 16 digits, a temporary certificate 9", "policy_number"
        )
    if not (oid.isascii() and oid.isdigit()):
        ru = "номер учётной записи ЕСИА — это цифры"
        raise refused("MM-LINK-ACCOUNT", ru, "the number of an ESIA account is digits", "oid")
    if not is_consent(wish.consent):
        raise refused(*NO_CONSENT, "consent")


def _give_way(tx: Transaction, context: Context, wish: LinkRequest, now: float) -> list[int]:
    """A new account of the same person keeps the policy: the former link ends, nothing is erased."""
    group = patients.group(tx, links.patient_index(context.cipher, wish.policy_number))
    former = [one.id for one in links.of_patients(tx, context.cipher, group) if one.account != wish.account]
    for id_ in former:
        links.revoke(tx, id_, now)
    return former
