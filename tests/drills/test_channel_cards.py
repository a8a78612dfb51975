"""Follow *Operator's guide*, "Start a shift": a channel's card is green only after a real exchange."""

import asyncio

import pytest

from drills.harness import MINUTE
from drills.outside_parts import SMEV, FailingSite, federal_only
from medmost.web.rendering import render_template


async def cards(site):
    return {card.key: card for card in (await site.signs()).overview.channels}


def test_cards_show_the_last_success_and_the_queue(tmp_path):
    async def scenario():
        assert [(card.state, card.tone) for card in (await cards(site)).values()] == [
            ("Not used yet", "")
        ] * 2
        site.confirms = False
        site.add_document()
        site.poll()
        assert await site.book()
        await asyncio.sleep(MINUTE)
        current = await cards(site)
        assert (current["remd"].tone, current["fer"].tone) == ("", "good")
        assert current["remd"].facts == [("Last success", "none yet"), ("Queued", "1")]
        site.confirms = True
        await asyncio.sleep(MINUTE)
        card = (await cards(site))["remd"]
        assert (card.tone, card.facts[1]) == ("good", ("Queued", "0"))
        assert "none yet" not in render_template("channel.html", "en", channel=card)

    with FailingSite.create(tmp_path, services=federal_only()) as site:
        site.serve(scenario)


@pytest.mark.release
def test_confirmed_status_of_a_request_is_a_success_of_smev(tmp_path):
    async def scenario():
        assert (await cards(site))["smev3"].state == "Not used yet"
        await site.complete_request()
        site.poll()
        await site.until(lambda: site.received["smev3"], 10 * MINUTE)
        site.poll()
        await asyncio.sleep(5 * MINUTE)
        assert (await cards(site))["smev3"].tone == "good"

    with FailingSite.create(tmp_path, services=SMEV) as site:
        site.serve(scenario)
