"""Pagination faults: shifted pages, wrong totals and empty lists."""

from dataclasses import replace

from medmost_stand.faults.distortions import Distortion, Reply
from medmost_stand.server.call import Call


def is_list(call: Call) -> bool:
    """Return whether the request lists a collection, as opposed to searching by origin ID."""
    request = call.request
    return request.method == "GET" and "id" not in request.match_info and "origin" not in request.query


class PageShift(Distortion):
    """Start every page after the first `rows` rows later, as if earlier rows had been deleted.

    With a negative value, pages start earlier and repeat rows.
    """

    early = True

    def matches(self, call: Call) -> bool:
        query = call.request.query
        return is_list(call) and (bool(query.get("pageToken")) or query.get("page", "0") != "0")

    def call(self, call: Call) -> Call:
        return replace(call, shift=call.shift + self.rule.arguments["rows"])


class WrongTotal(Distortion):
    """Add `rows` to the `total` that Gosuslugi reports.

    EMIAS reports no total. Its last page links to an extra empty page instead, or the list ends one page
    early if `rows` is negative.
    """

    early = True

    def matches(self, call: Call) -> bool:
        return is_list(call)

    def call(self, call: Call) -> Call:
        return replace(call, miscount=self.rule.arguments["rows"])


class EmptyList(Distortion):
    """Return an empty last page, as if the collection had no records."""

    early = True

    def matches(self, call: Call) -> bool:
        return is_list(call)

    def apply_to_response(self, reply: Reply) -> None:
        for name in ("items", "content"):
            if name in reply.doc:
                reply.doc[name] = []
        if "total" in reply.doc:
            reply.doc["total"] = 0
        if "nextPageToken" in reply.doc:
            reply.doc["nextPageToken"] = None
