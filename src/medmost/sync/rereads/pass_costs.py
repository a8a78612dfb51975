"""Estimate the requests and the time that a verification pass needs, from the stored records."""

import math
from collections.abc import Mapping
from typing import Final

from medmost.domain.appointments.bookable import CLOSABLE_KINDS
from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.record import Side
from medmost.domain.traffic.pass_costs import PassCost, ReportShape, cost_of_reports, cost_of_standalone
from medmost.store.records import pair_counts, pair_queries, pairs
from medmost.store.records.appointments import upcoming
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import memberships
from medmost.store.records.reads.passes import load_passes
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.rereads.promises import Promise
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.paths import path_reader
from medmost.systems.contract import STANDALONE_PREFIX
from medmost.systems.fhir.bundles import BATCH_SIZE
from medmost.systems.fhir.membership import REPORT

SAMPLE_SIZE: Final = 200
FHIR_PAGE_SIZE: Final = 50
"""HAPI FHIR's default limit, which is assumed until a pass has seen a page."""


class CostEstimate:
    """The estimates for one installation. `collections` overrides the names in the system file."""

    def __init__(
        self,
        context: Context,
        definitions: Mapping[str, SystemFile],
        collections: Mapping[str, str],
        page_size: int,
    ) -> None:
        self._context = context
        self._definitions = definitions
        self._kinds: dict[str, str] = {}
        for kind, definition in definitions.items():
            names = {**(definition.collections or {}), **collections}
            self._kinds[names.get(kind) or context.declared_kind(kind).collection] = kind
        self._page_size = page_size

    def of(self, tx: Transaction, promise: Promise, recent_days: float | None = None) -> PassCost:
        """Return the cost of a pass. `recent_days` replaces the setting."""
        kind = promise.kind
        now = self._context.clock.now()
        if promise.group == "all" or kind in CLOSABLE_KINDS:
            return self._listing(tx, kind, 0)
        if promise.group == "recent":
            since = now - (recent_days or self._context.stated_times.recent_days) * DAY_SECONDS
            return self._listing(tx, kind, self._context.system_time_ms(Side.EMIAS, since))
        existing, deleted = upcoming.of_kind(tx, kind, now)
        count = len(existing) + len(deleted)
        by_id = PassCost(count + self._reference_reads(tx, kind, len(existing)), count)
        if not existing:
            return by_id
        listed = self._listing(tx, kind, min(existing.values()))
        return min(by_id, listed._replace(requests=listed.requests + len(deleted)))

    def _listing(self, tx: Transaction, kind: str, since_ms: int) -> PassCost:
        definition = self._definitions[kind]
        if since_ms and definition.lists_changes:
            count = pair_counts.estimate_changed(tx, kind, since_ms)
        else:
            count = pair_counts.estimate_in_emias(tx, kind)
        if definition.fhir and self._kinds.get(REPORT) == kind:
            return self._reports(tx, kind, since_ms, count)
        single_reads = count if definition.list.rows == "short" else 0
        requests = self._pages(tx, kind, count) + single_reads + self._reference_reads(tx, kind, count)
        return PassCost(requests, count, count / BATCH_SIZE if definition.fhir else 0.0)

    def _reports(self, tx: Transaction, kind: str, since_ms: int, count: int) -> PassCost:
        """Return the cost of FHIR results. Only a full pass for standalone results lists the Observations."""
        seen = max(load_passes(tx, kind, "all").rows_per_page, load_passes(tx, kind, "recent").rows_per_page)
        page_size = seen or min(self._page_size, FHIR_PAGE_SIZE)
        linked = pair_counts.estimate_changed(tx, kind, since_ms, pair_queries.TO_VERIFY)
        shape = self._shape(tx, kind)
        standalone = pair_counts.estimate_changed(
            tx, kind, since_ms, pair_queries.has_prefix(STANDALONE_PREFIX)
        )
        options = self._definitions[kind].fhir
        if since_ms or not (options and options.standalone_observations):
            reports = max(0, count - standalone)
            linked_reports = linked * reports / max(count, 1)
            cost = cost_of_reports(reports, linked_reports, shape, page_size, lists_values=False)
            return cost.plus(cost_of_standalone(standalone, shape))
        cost = cost_of_reports(count, linked, shape, page_size, lists_values=True)
        # A standalone result needs a search for its reports and one for its panels.
        return cost.plus(PassCost(0, 0, 2 * standalone / BATCH_SIZE))

    def _shape(self, tx: Transaction, kind: str) -> ReportShape:
        rows = [*self._context.load_pairs(tx, pairs.latest_ids(tx, kind, SAMPLE_SIZE)).values()]
        patients = len({row.patient_index for row in rows}) / max(len(rows), 1)
        shape = ReportShape(self._values_per_report(tx, rows), patients)
        if not (docs := [doc for row in rows if (doc := row.pair.emias.doc) is not None]):
            return shape

        def distinct(name: str) -> float:
            entries = [entry for doc in docs if isinstance(doc.get(name), list) for entry in doc[name]]
            references = {str(entry.get("reference", "#")) for entry in entries if isinstance(entry, dict)}
            return sum(not reference.startswith("#") for reference in references) / len(docs)

        return shape._replace(orders=distinct("basedOn"), specimens=distinct("specimen"))

    def _values_per_report(self, tx: Transaction, rows: list[PairRow]) -> float:
        level = {ref for row in rows if (ref := row.pair.emias.ref)}
        members: set[str] = set()
        while level:
            level = {key for key, _ in memberships.by_owners(tx, level)} - members
            members |= level
        return len(members) / max(len(rows), 1)

    def _pages(self, tx: Transaction, kind: str, count: int) -> int:
        """Return the number of pages, at the size that the last full pass has seen."""
        if self._definitions[kind].list.pages.by == "whole":
            return 1
        return math.ceil(count / (load_passes(tx, kind, "all").rows_per_page or self._page_size))

    def _reference_reads(self, tx: Transaction, kind: str, count: int) -> float:
        """Return the requests for the records that `count` records refer to. Patients stay cached."""
        references = [
            config
            for config in self._definitions[kind].ids.values()
            if config.through is None and self._kinds.get(config.of) != "policy"
        ]
        if not references or not count:
            return 0.0
        rows = self._context.load_pairs(tx, pairs.latest_ids(tx, kind, SAMPLE_SIZE)).values()
        docs = [doc for row in rows if (doc := row.pair.emias.doc) is not None]
        total = 0.0
        for config in references:
            distinct = len({str(path_reader(config.id)(doc)) for doc in docs})
            is_per_record = 2 * distinct >= len(docs)  # like a slot, and unlike a doctor
            reads: float = count if is_per_record else min(distinct, count)
            if (polled := self._kinds.get(config.of)) is not None:
                listed = pair_counts.estimate_in_emias(tx, polled)
                reads = min(reads, 2 * max(self._pages(tx, polled, listed), 1))
            total += reads
        return total
