"""The portal's reference dictionaries at `POST /api/nsi/v1/dictionary/{code}`. No token is required.

The codes of the simulator's own dictionaries start with `MEDMOST_`, whereas the real portal names its
dictionaries per service. The list of medical organizations has the code that the portal used in 2022 and
contains the generated organizations.
"""

from collections.abc import Callable, Iterable
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.forms import VISIT
from medmost_stand.gosuslugi.orders.services import CATALOG
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

_NOT_FOUND = {"error": {"code": 7, "message": "Entity not found"}, "fieldErrors": [], "total": 0, "items": []}
_FILTERS = ("ONELEVEL", "SUBTREE")
_STATUSES = {
    "0": "Черновик заявления",
    "1": "Заявление зарегистрировано",
    "2": "Заявление получено ведомством",
    "3": "Услуга оказана",
    "4": "Отказано в предоставлении услуги",
    "5": "Ошибка отправки заявления в ведомство",
    "15": "Заявление требует исправления",
    "17": "Зарегистрировано на портале",
    "21": "Заявление отправлено в ведомство",
    "22": "Ошибка получения заявления ведомством",
    "24": "Ошибка обработки заявления",
}
_OKATO = (  # (value, parent, title), from the classifier ОК 019-95.
    ("45000000000", None, "Город Москва столица Российской Федерации город федерального значения"),
    ("45263000000", "45000000000", "Восточный административный округ"),
    ("45277000000", "45000000000", "Северный административный округ"),
    ("45286000000", "45000000000", "Центральный административный округ"),
    ("45293000000", "45000000000", "Юго-Западный административный округ"),
    ("40000000000", None, "Город Санкт-Петербург город федерального значения"),
)


class Dictionaries:
    """The dictionary endpoint. The `count` callback counts a request against the caller's rate limit."""

    def __init__(self, system: System, count: Callable[[str], None]) -> None:
        self._system = system
        self._count = count

    async def page(self, call: Call) -> web.Response:
        """Return a page of a dictionary, numbered from 1. An unknown code returns error 7 with HTTP 200."""
        self._count(f"nsi:{call.request.remote}")
        query = await call.json() if call.request.can_read_body else {}
        # One known client sends 0 to mean "not specified".
        page = query.get("pageNum") or 1
        size = query.get("pageSize") or 1000
        if not _is_integer(page) or not _is_integer(size) or page < 1 or size < 1:
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "pageNum и pageSize: нужны числа от 1", "pageNum"
            )
        all_items = self._items(call.request.match_info["code"])
        if all_items is None:
            return json_response(orjson.dumps(_NOT_FOUND))
        items = _filter_tree(all_items, query)
        page_items = items[(page - 1) * size : page * size]
        success = {"code": 0, "message": "operation completed"}
        return json_response(
            orjson.dumps({"error": success, "fieldErrors": [], "total": len(items), "items": page_items})
        )

    def _items(self, code: str) -> list[Body] | None:
        builders: dict[str, Callable[[], Iterable[Body]]] = {
            "MEDMOST_ORDER_STATUS": lambda: (_item(value, title) for value, title in _STATUSES.items()),
            "MEDMOST_VISIT_STATUS": lambda: (
                _item(str(position), name) for position, name in enumerate(VISIT.transitions, 1)
            ),
            "MEDMOST_SERVICE": lambda: (_item(service.code, service.name) for service in CATALOG.values()),
            "MEDMOST_OKATO": lambda: (_item(value, title, parent) for value, parent, title in _OKATO),
            "mzrf_lpu_equeue_smev3": self._organizations,
        }
        return list(builders[code]()) if code in builders else None

    def _organizations(self) -> Iterable[Body]:
        for record in self._system.collections["organizations"]:
            if not record.deleted:
                fields = record.fields()
                name = str(fields.get("Полное наименование", ""))
                attributes = {
                    "MO_Id": fields.get("OID"),
                    "Organization_Name": name,
                    "Address_MO": fields.get("Адрес"),
                }
                yield _item(str(fields.get("OID")), name, fields.get("Головная организация"), attributes)


def _filter_tree(items: list[Body], query: Body) -> list[Body]:
    """Apply the tree filter of a request.

    `ONELEVEL` selects the children of `parentRefItemValue`, or the roots if that is missing. `SUBTREE`
    selects all descendants.
    """
    mode = query.get("treeFiltering") or None
    parent = query.get("parentRefItemValue") or None
    if mode is None and parent is None:
        return items
    if mode is not None and mode not in _FILTERS:
        raise RequestRejected(
            RejectionReason.BAD_REQUEST, f"treeFiltering: {' или '.join(_FILTERS)}", "treeFiltering"
        )
    values = {item["value"] for item in items}
    nodes = [
        item | {"parentValue": item["parentValue"] if item["parentValue"] in values else None}
        for item in items
    ]
    level = [item for item in nodes if item["parentValue"] == parent]
    if mode != "SUBTREE":
        return level
    descendants: list[Body] = []
    while level:
        item = level.pop(0)
        descendants.append(item)
        level += [
            child for child in nodes if child["parentValue"] == item["value"] and child not in descendants
        ]
    return descendants


def _item(value: str, title: str, parent: object = None, attributes: dict[str, Any] | None = None) -> Body:
    rows = {name: str(text) for name, text in (attributes or {}).items() if text is not None}
    return {
        "value": value,
        "parentValue": parent,
        "title": title,
        "isLeaf": True,
        "children": [],
        "attributes": [
            {
                "name": name,
                "type": "STRING",
                "value": {"asString": text, "typeOfValue": "STRING", "value": text},
                "valueAsOfType": text,
            }
            for name, text in rows.items()
        ],
        "source": None,
        "attributeValues": rows,
    }


def _is_integer(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool)
