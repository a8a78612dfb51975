"""Compare our organizations' documents in РЭМД with the registrations that it confirmed to medmost."""

from collections.abc import Sequence
from functools import partial
from itertools import product
from typing import Final, NamedTuple

from medmost.domain.errors import Refused
from medmost.features.federal.documents.cda.parse import organization_and_patient
from medmost.features.federal.documents.remd.client import DAY, RemdClient, Search
from medmost.store.channels import documents
from medmost.store.database import Database
from medmost.store.erasure import is_erased_document
from medmost.store.records.consents import links
from medmost.sync.pairs.context import Context
from medmost.systems.channels import RegistryDifference
from medmost.systems.retries import with_retries
from medmost.systems.soap.failures import ServerFault

PAGE: Final = 500
INDEXING_DELAY_SECONDS: Final = 900.0
"""Seconds that it may take for a registered document to appear in search results."""


class _Document(NamedTuple):
    """A registered document and the search criteria that find it."""

    ref: str
    organization: str
    edition: str
    snils: str
    is_recent: bool


class RegistryComparison:
    """A comparison of the locally registered documents with РЭМД.

    It queries each organization's documents one day at a time, and then queries by patient for the documents
    that were not found. If `search_by` specifies that РЭМД only supports searches by patient, the first step
    is skipped. Patients who have withdrawn consent are never queried.
    """

    def __init__(self, context: Context, database: Database, remd: RemdClient) -> None:
        self._context = context
        self._database = database
        self._remd = remd
        self._settings = remd.settings

    async def compare(self, kind: str, editions: Sequence[str]) -> list[RegistryDifference]:
        """Return the lost and unknown documents. Raise the errors of `RemdClient.search`."""
        since = self._context.clock.now() - self._settings.search_days * DAY
        local = await self._load_registered(kind, since)
        remote_uids: set[str] = set()
        if self._settings.search_by == "organization":
            scopes = {(document.organization, document.edition) for document in local.values()}
            scopes |= set(product(self._settings.organizations, editions))
            for organization, edition in sorted(scopes):
                remote_uids |= await self._search_by_organization(organization, edition, since)
        missing = {uid: document for uid, document in local.items() if uid not in remote_uids}
        for organization, edition, snils in sorted({document[1:4] for document in missing.values()}):
            remote_uids |= await self._search(organization, edition, since, snils=snils)
        known_uids = await self._database.read(partial(documents.known_uids, uids=sorted(remote_uids)))
        lost = [
            document.ref
            for uid, document in local.items()
            if uid not in remote_uids and not document.is_recent
        ]
        return [
            *(RegistryDifference("document_lost", ref) for ref in lost),
            *(
                RegistryDifference(
                    "document_erased"
                    if is_erased_document(self._context.cipher, uid)
                    else "document_unknown",
                    uid,
                )
                for uid in sorted(remote_uids - known_uids)
            ),
        ]

    async def _load_registered(self, kind: str, since: float) -> dict[str, _Document]:
        """Return the latest registered document of each record by UID, for patients with active consent."""
        local: dict[str, _Document] = {}
        cipher = self._context.cipher
        after: tuple[float, int] | None = (since, 0)
        now = self._context.clock.now()
        while after is not None:
            read = partial(documents.registered_after, cipher=cipher, kind=kind, after=after, limit=PAGE)
            page, after = await self._database.read(read)
            patients = {document.patient for document in page if document.patient is not None}
            consented = await self._database.read(partial(links.linked, patients=patients))
            for document in page:
                if document.patient not in consented:
                    continue
                organization, snils = organization_and_patient(document.contents.file)
                is_recent = now - document.changed_at < INDEXING_DELAY_SECONDS
                local[document.uid] = _Document(
                    str(document.pair), organization, document.edition, snils, is_recent
                )
        return local

    async def _search_by_organization(self, organization: str, edition: str, since: float) -> set[str]:
        """Return the UIDs of an organization's documents, querying one day at a time.

        The result is empty if РЭМД rejects searches without a patient.
        """
        remote_uids: set[str] = set()
        for day in range(self._settings.search_days + 1):
            start = since + day * DAY
            try:
                remote_uids |= await self._search(organization, edition, start, start + DAY)
            except Refused, ServerFault:
                break
        return remote_uids

    async def _search(
        self, organization: str, edition: str, since: float, until: float = 0.0, snils: str = ""
    ) -> set[str]:
        now = self._context.clock.now()
        search = Search(
            organization=organization, edition=edition, since=since, until=until or now + DAY, snils=snils
        )
        return set(
            await with_retries(lambda: self._remd.search(search, self._context.clock.now(), longest=DAY))
        )
