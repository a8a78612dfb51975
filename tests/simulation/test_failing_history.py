"""A migration ends if a later page of a FHIR history always fails."""

import itertools

import orjson

from medmost.systems.http.transport import HttpResponse
from simulation.lasting_installation import installation


def with_new_search_ids(upstream):
    """Give each history's links a new search ID, as HAPI does."""
    ids = itertools.count()

    async def respond(request):
        response = await upstream(request)
        if "_history" not in request.url or response.status != 200:
            return response
        bundle = orjson.loads(response.body)
        for link in bundle.get("link", []):
            link["url"] += f"&_searchId={next(ids)}"
        return HttpResponse(response.status, response.headers, orjson.dumps(bundle))

    return respond


def test_restarted_history_is_no_progress(tmp_path):
    with installation(tmp_path, "fhir") as site:
        site.clinic.server.lists_updates = True
        site.command("sync")
        for _ in range(8):
            site.add_result()
        gateway = site.gateways["emias"]
        gateway._upstream = with_new_search_ids(gateway._upstream)
        gateway.rule = lambda call: (
            500 if "Observation/_history" in call.url and "_offset=" in call.url else None
        )
        site.max_seconds = 300
        code, migration = site.command("migrate")
        assert (code, migration["errors"]) == (1, {"result emias": "MM-SYS-DOWN"})
