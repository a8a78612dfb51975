"""The table of the roles that may use each route."""

import csv
import re
from pathlib import Path

TABLE = [*csv.DictReader((Path(__file__).parent / "who_may.csv").read_text(encoding="utf-8").splitlines())]
SAMPLE_PARAMETERS = {
    "recipient": "emias",
    "kind": "policy",
    "side": "emias",
    "place": "poll",
    "act": "retry",
    "task": "unknown",
    "what": "audit",
    "sheet": "conflicts",
    "name": "troubleshooting",
    "of": "conflicts",
    "code": "MM-CONFLICT",
    "path": "elsewhere",
    "file_path": "console.css",
}


def address(route: str, number: int = 1) -> str:
    """Return a concrete URL path for `route`, using `number` for integer parameters."""
    text = re.sub(r"\{[a-z_]+:int\}", str(number), route)
    return re.sub(r"\{([a-z_]+):(str|path)\}", lambda match: SAMPLE_PARAMETERS[match[1]], text)


def lines(records: str) -> list[dict[str, str]]:
    matching = [line for line in TABLE if line["records"] == records]
    assert matching, f"no route reaches {records}"
    return matching
