"""Keep a record withheld after the server has hidden or deleted the origin that restricted it.

Here, Encounters and Patients count as origins too. The facts about each origin of a record are rows of the
membership index that include only themselves.
"""

import hashlib
from collections.abc import Callable, Collection, Iterable
from typing import Literal

from medmost.domain.record import Doc, Reading
from medmost.systems.adapter.record import ADDED
from medmost.systems.fhir.graph import Lookup, Normalized
from medmost.systems.fhir.normalize import keep_doubted, keep_withheld, restrictions_of


class ResultOrigins:
    """The origins of one record, except those whose types are `unavailable`."""

    def __init__(self, ref: str, record: Normalized, unavailable: Collection[str]) -> None:
        self._ref = ref
        self._record = record
        origins = record.origins | record.episodes
        self._origins = {key: found for key, found in origins.items() if key.type not in unavailable}
        self._lost = [lookup for lookup, found in self._origins.items() if not found]
        self.absent = [lookup for lookup in self._lost if lookup in record.origins]  # they lower the version
        self.keys = self._keys("restricts", self._origins) | self._keys("absent", record.origins)
        self.keys |= self._keys("names", record.origins)

    def apply(self, stored: set[str], read: Callable[[Doc], Reading], *, is_withheld_as_is: bool) -> set[str]:
        """Label the result if an absent origin restricted it, and return the facts to store.

        Args:
            stored: The facts from earlier reads.
            read: Returns the mapping's reading of a document.
            is_withheld_as_is: Whether the result is withheld and none of its readable resources is newer.
        """
        causes = []
        earlier = stored & self._keys("restricts", self._origins)
        whole = read(self._record.doc)
        is_exempt = "has_only_coded_rows" in self._record.doc.get(ADDED, {})  # it may yet gain a comment
        suspects = self._origins.items() if whole.strictness or is_exempt else ()
        readings = {key: read(restrictions_of(found)) for key, found in suspects if found}
        if whole.restricted:
            causes = [key for key, reading in readings.items() if reading.restricted]
        elif is_withheld_as_is and not earlier:  # an earlier release or a new setting has withheld it
            causes = [lookup for lookup in self.absent if stored.isdisjoint(self._keys("absent", [lookup]))]
        facts = self._keys("restricts", causes) | self._keys("absent", self.absent)
        # A deleted order that named an HIV test must not end the review.
        named = [key for key in self.absent if self._keys("names", [key]) & stored]
        keep_doubted(self._record, named)
        facts |= self._keys("names", [*named, *(key for key, reading in readings.items() if reading.doubts)])
        lost = {lookup for lookup in self._lost if self._keys("restricts", [lookup]) & (facts | earlier)}
        if not lost:
            return facts
        keep_withheld(self._record)
        self._record.incomplete |= not lost.isdisjoint(self._record.origins.keys() - self._record.refused)
        return facts | earlier

    def _keys(self, fact: Literal["restricts", "names", "absent"], lookups: Iterable[Lookup]) -> set[str]:
        """Return digests, because an identifier can contain personal data."""
        texts = (f"{fact}|{self._ref}|{key.type}|{key.qualifier}|{key.value}" for key in lookups)
        return {"origin:" + hashlib.blake2b(text.encode(), digest_size=12).hexdigest() for text in texts}
