"""Set-based creation of first links. A request with a history or a similar policy needs `open_link`."""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from medmost.domain.reasons import is_held
from medmost.domain.record import POLICY
from medmost.features.citizens.links.create import LinkRequest
from medmost.store.records import pairs
from medmost.store.records.consents import link_queries, links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.commit import compare_policies
from medmost.sync.identity.link_review import LinkReview
from medmost.sync.identity.policy_matching import with_similar_policies
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.clinics import index_clinics
from medmost.sync.pairs.patients.policy_identity import is_deleted
from medmost.sync.pairs.unit_of_work import UnitOfWork


def open_first_links(tx: Transaction, context: Context, requests: Sequence[LinkRequest]) -> dict[str, int]:
    """Create the links that need no individual review, and return their IDs by policy number.

    The requests must be valid, and the caller must journal the links in the same transaction.
    """
    lock_exclusive(tx)
    work = UnitOfWork(tx, context, "link.review")
    review = LinkReview(work)
    requests = [replace(request, account=request.account or links.placeholder_for()) for request in requests]
    new = []
    policies = []
    for request, policy in _without_history(work, requests):
        link = StoredLink(
            id=0,
            state="active",
            account=request.account,
            policy_number=request.policy_number,
            consent=request.consent,
            consent_hash=request.consent_hash,
            created_at=work.now,
            revoked_at=None,
            holder=request.holder,
        )
        review.review_first(link, policy)
        if link.suspension is None and link.birth_date is not None:
            new.append(link)
            policies.append(policy)
    if not new:
        return {}
    ids = links.add_reviewed(tx, context.cipher, new)
    compare_policies(tx, context, policies)
    index_clinics(tx, policies)
    return ids


def _without_history(work: UnitOfWork, requests: Sequence[LinkRequest]) -> list[tuple[LinkRequest, PairRow]]:
    """Return the requests whose account is new and whose number has only ever had one ordinary policy."""
    tx = work.tx
    cipher = work.context.cipher
    numbers = [links.patient_index(cipher, request.policy_number) for request in requests]
    accounts = [cipher.blind("account", request.account) for request in requests]
    excluded = link_queries.with_history(tx, numbers, accounts) | patients.with_relations(tx, numbers)
    ids = pairs.ids_of_patients(tx, numbers, [POLICY])
    work.load(ids)
    stored = [work.rows[id_] for id_ in ids]
    for indexes in (numbers, accounts, [row.patient_index for row in stored if row.patient_index]):
        excluded |= {index for index, count in Counter(indexes).items() if count > 1}
    similar = with_similar_policies(work, stored)
    ordinary = {
        row.patient_index: row
        for row in stored
        if not (row.pair.id in similar or row.pair.closed or is_held(row.pair) or is_deleted(row))
    }
    return [
        (request, ordinary[number])
        for request, number, account in zip(requests, numbers, accounts, strict=True)
        if number in ordinary and excluded.isdisjoint((number, account)) and not cipher.was_erased(number)
    ]
