"""Compares what РЭМД has of our organisations with what it has confirmed to medmost."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import product
from typing import Final, NamedTuple

import structlog

from medmost.domain.errors import Refused
from medmost.features.documents.cda.parse import whose
from medmost.features.documents.remd.client import DAY, Remd, Search
from medmost.store.channels import documents
from medmost.store.database import Database
from medmost.store.records import links
from medmost.sync.pairs.context import Context
from medmost.systems.channels import RegisterDifference

log = structlog.get_logger()
PAGE: Final = 500
YOUNG: Final = 900.0
"""Seconds that a register may need before its search shows a document."""


class _Document(NamedTuple):
    """A registered document, and where to ask for it."""

    ref: str
    organization: str
    edition: str
    snils: str
    young: bool


class RegisterCheck:
    """Asks for all documents of an organisation, day by day. What does not show there is asked for by its
    patient, as everything is where `search_by` says that the register tells of one patient at a time.

    Patients who have withdrawn their consent are never asked about.
    """

    def __init__(self, context: Context, database: Database, remd: Remd) -> None:
        self._context, self._database, self._remd = context, database, remd
        self._settings = remd.settings

    async def compare(self, kind: str, editions: Sequence[str]) -> list[RegisterDifference]:
        """Raises Transient where the register does not answer."""
        since = self._context.clock.now() - self._settings.search_days * DAY
        ours = await self._registered(kind, since)
        found: set[str] = set()
        if self._settings.search_by == "organization":
            places = {(one.organization, one.edition) for one in ours.values()}
            places |= set(product(self._settings.organizations, editions))
            for organization, edition in sorted(places):
                found |= await self._of_organization(organization, edition, since)
        missing = {uid: one for uid, one in ours.items() if uid not in found}
        for organization, edition, snils in sorted({one[1:4] for one in missing.values()}):
            try:
                found |= await self._search(organization, edition, since, snils=snils)
            except Refused as refused:
                log.warning("РЭМД does not say which documents it has", code=refused.said)
                return []
        known = await self._database.read(partial(documents.known_uids, uids=sorted(found)))
        lost = [one.ref for uid, one in ours.items() if uid not in found and not one.young]
        return [
            *(RegisterDifference("document_lost", ref) for ref in lost),
            *(RegisterDifference("document_unknown", uid) for uid in sorted(found - known)),
        ]

    async def _registered(self, kind: str, since: float) -> dict[str, _Document]:
        """The newest document of each record whose patient's consent is in force, by name."""
        ours: dict[str, _Document] = {}
        cipher, after, now = self._context.cipher, 0, self._context.clock.now()
        while True:
            read = partial(
                documents.registered, cipher=cipher, kind=kind, after=after, limit=PAGE, since=since
            )
            if not (page := await self._database.read(read)):
                return ours
            patients = {one.patient for one in page if one.patient is not None}
            consented = await self._database.read(partial(links.linked, patients=patients))
            for one in page:
                if one.patient not in consented:
                    continue
                organization, snils = whose(one.contents.file)
                young = now - one.changed_at < YOUNG
                ours[one.uid] = _Document(str(one.pair), organization, one.edition, snils, young)
            after = page[-1].pair

    async def _of_organization(self, organization: str, edition: str, since: float) -> set[str]:
        """All of its documents, day by day; none where the register does not tell them without a patient."""
        found: set[str] = set()
        for day in range(self._settings.search_days + 1):
            begin = since + day * DAY
            try:
                found |= await self._search(organization, edition, begin, begin + DAY)
            except Refused:
                break
        return found

    async def _search(
        self, organization: str, edition: str, since: float, until: float = 0.0, snils: str = ""
    ) -> set[str]:
        now = self._context.clock.now()
        search = Search(
            organization=organization, edition=edition, since=since, until=until or now + DAY, snils=snils
        )
        return set(await self._remd.search(search, now, longest=DAY))
