"""The hub hears what became of a visit in the codes of a table that a site can correct."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from medmost.domain.errors import Fatal, Refused
from medmost.domain.record import Side
from medmost.features.booking.channel import Hub
from medmost.features.booking.codes import load_codes
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import Templates, enveloped

TABLE = "status,code\nbooked,1\narrived,2\nfulfilled,3\nnoshow,4\ncancelled,5\nrejected,5\n"


class Line:
    """The hub, which keeps what it hears."""

    def __init__(self, answer: str = "<Status_Code>SUCCESS</Status_Code>") -> None:
        self.heard, self._answer = list[etree._Element](), answer

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.heard.append(etree.fromstring(request.body or b""))
        return HttpResponse(200, {}, enveloped(f"<Answer>{self._answer}</Answer>"))

    async def close(self) -> None:
        """Nothing is open."""


def hub(line: Line, own: Path | None = None) -> Hub:
    client = SoapClient(Side.GOSUSLUGI, "https://hub.example/fer", line, 5.0)
    return Hub(client, Templates(own), load_codes(own))


@pytest.mark.parametrize(("own", "code"), [(False, "NOSHOW"), (True, "4")])
async def test_codes_are_those_of_the_sites_table(tmp_path: Path, own: bool, code: str) -> None:
    (tmp_path / "fer-status.csv").write_text(TABLE)
    line = Line()
    await hub(line, tmp_path if own else None).tell("b-1", "noshow")
    told = {name: line.heard[0].findtext(f".//{{*}}{name}") for name in ("Book_Id_Mis", "Status_Code")}
    assert told == {"Book_Id_Mis": "b-1", "Status_Code": code}


async def test_table_without_a_status_is_refused_at_the_start(tmp_path: Path) -> None:
    (tmp_path / "fer-status.csv").write_text(TABLE.replace("noshow,4\n", ""))
    with pytest.raises(Fatal, match="noshow") as refused:
        load_codes(tmp_path)
    assert refused.value.code == "MM-FER-TABLE"


async def test_status_that_the_hub_refuses_waits_for_a_person() -> None:
    line = Line("<Error><errorCode>ERROR_STATUS</errorCode><errorMessage>Нет такого</errorMessage></Error>")
    with pytest.raises(Refused) as refused:
        await hub(line).tell("b-1", "arrived")
    assert (refused.value.said, refused.value.reason) == ("ERROR_STATUS", "Нет такого")
