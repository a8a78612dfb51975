"""«Мои полисы»: each policy of whoever has logged in and of the children, and how it stands with us."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from medmost.store.records import links, patients
from medmost.store.records.links import Link
from medmost.store.transaction import Transaction
from medmost.sync.inbound.policy_changes import can_extend_account_link
from medmost.sync.pairs.context import Context
from medmost.systems.gosuslugi.policy_holders import Holder


class Choice(msgspec.Struct, frozen=True, kw_only=True):
    """A policy on the page. `number` is for the citizen's own eyes; `at` names it in forms instead."""

    at: int
    number: str
    insurer: str
    holder: Holder
    verified: bool
    link: Link | None  # in force, of this policy under whatever number it had
    other: bool = False  # the person has another policy linked


def choices_of(tx: Transaction, context: Context, holders: Iterable[Holder]) -> list[Choice]:
    """In the order in which ЕСИА tells of them.

    A number that a policy once had, or has now, is that policy: it is told of once, by the first.
    """
    found: list[Choice] = []
    for holder in holders:
        own, listed = links.of_accounts(tx, context.cipher, [holder.oid]), set[bytes]()
        for policy in holder.policies:
            index = links.patient_index(context.cipher, policy.number)
            if index in listed:
                continue
            group = patients.group(tx, index)
            listed |= group
            mine = [one for one in own if links.patient_index(context.cipher, one.policy_number) in group]
            found.append(
                Choice(
                    at=len(found),
                    number=policy.number,
                    insurer=policy.insurer,
                    holder=holder,
                    verified=policy.verified,
                    link=mine[0] if mine else None,
                    other=bool(own)
                    and not mine
                    and not can_extend_account_link(tx, context, holder.oid, policy.number),
                )
            )
    return found
