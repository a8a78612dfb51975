"""Sample rows of the ministry's dictionaries (НСИ), in the format of the official registry.

Only the rows that the simulated data needs are included. They are marked as samples, and
`medmost dictionaries load` replaces them with the official data. The editions follow the dictionary of April
2026, except that edition 170 has no end date, so that the simulator can register vaccinations.
"""

from functools import cache
from pathlib import Path
from typing import Any

import orjson

from medmost_stand.data.schema import Body

VERSION = "0.1"
"""The version of the samples. It is lower than any official version."""


def sample_responses(oid: str) -> dict[str, Body] | None:
    """Return the registry's `passport` and `data` responses, or None if there is no sample for `oid`."""
    dictionary = _dictionaries().get(oid)
    if dictionary is None:
        return None
    rows = [
        [{"column": column, "value": value} for column, value in zip(dictionary["columns"], row, strict=True)]
        for row in dictionary["rows"]
    ]
    success = {"result": "OK", "resultText": "", "resultCode": 0}
    metadata = {
        "oid": oid,
        "identifier": oid,
        "fullName": dictionary["name"],
        "version": VERSION,
        "rowsCount": len(rows),
    }
    return {
        "passport": {**success, **metadata, "sample": True},
        "data": {**success, "total": len(rows), "list": rows},
    }


def write_dictionaries(folder: Path) -> None:
    """Write each sample dictionary that does not exist in `folder` yet."""
    folder.mkdir(exist_ok=True)
    for oid in _dictionaries():
        if not (file := folder / f"{oid}.json").exists():
            file.write_bytes(orjson.dumps(sample_responses(oid), option=orjson.OPT_INDENT_2))


@cache
def _dictionaries() -> dict[str, dict[str, Any]]:
    dictionaries: dict[str, dict[str, Any]] = orjson.loads(
        Path(__file__).with_name("official_dictionaries.json").read_bytes()
    )
    return dictionaries
