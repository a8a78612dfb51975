"""Creation of orders through the API: metadata validation, drafts and attachments.

A draft has the fields that are common to the two orders recorded from the real service.
"""

import re
import uuid
from collections.abc import Callable
from typing import Any

from medmost_stand.auth.tokens import Claims
from medmost_stand.clock import OffsetClock
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.orders.rules import Orders, order_time
from medmost_stand.gosuslugi.orders.services import Service
from medmost_stand.gosuslugi.orders.settings import order_error
from medmost_stand.worlds import Population

_FLAGS = """hasResult hasChildren hasNewStatus hasTimestamp hasPreviewPdf hasEmpowerment2021
hasActiveInviteToEqueue hasNoPaidPayment allowToEdit allowToDelete readyToSign readyToPush allFileSign
childrenSigned withCustomResult withDelivery checkQueue gisdo extSystem useAsTemplate testUser draftHidden
deprecatedService hubForm online payback multRegion paymentRequired""".split()
_LISTS = """orderPayments textMessages infoMessages eQueueEvents orderAttributeEvents paymentStatusEvents
steps orderAttachmentFiles orderResponseFiles""".split()
_OKATO = re.compile(r"\d{2,11}")


def parse_meta(body: Body) -> Body:
    """Validate `region`, `serviceCode` and `targetCode`, and return the metadata with camelCase keys.

    PascalCase keys are also accepted, because the specification uses both styles.

    Raises:
        RequestRejected: `bad_request` if a field is missing or invalid.
    """
    meta = {name[:1].lower() + name[1:]: value for name, value in body.items()}
    if not isinstance(meta.get("region"), str) or not _OKATO.fullmatch(meta["region"]):
        raise order_error("bad_request", "region: код ОКАТО от 2 до 11 цифр", "region")
    for name in ("serviceCode", "targetCode"):
        if not isinstance(meta.get(name), str) or not re.fullmatch(r"-?\d{1,20}", meta[name]):
            raise order_error("bad_request", f"{name}: нужен числовой код строкой", name)
    return meta


class OrderFactory:
    """A factory for the portal's draft orders and their attachment lists."""

    def __init__(
        self, system: System, orders: Orders, clock: OffsetClock, population: Callable[[], Population]
    ) -> None:
        self._system = system
        self._orders = orders
        self._clock = clock
        self._population = population  # A callable, because a reset replaces the population.

    def person(self, claims: Claims) -> dict[str, Any] | None:
        """Return the citizen that the token was issued for, or None for a system's token."""
        return None if claims.subject is None else self._population().by_oid(claims.subject)

    def draft(self, meta: Body, service: Service, claims: Claims) -> Record:
        """Create a draft (status 0) for the token's holder. `policyNumber` is a simulator extension."""
        order_id = self._orders.next_id()
        now = order_time(self._clock.now())
        person = self.person(claims)
        policy_number = meta.get("policyNumber") if person is None else person["policy_number"]
        if person is None and policy_number is not None:
            self._check_policy(policy_number)
        order: Body = {
            **dict.fromkeys(_FLAGS, False),
            **{name: [] for name in _LISTS},
            "id": order_id,
            "orderType": "ORDER",
            "orderDate": now,
            "requestDate": now,
            "serviceName": service.name,
            "eserviceId": service.code,
            "serviceTargetId": meta["targetCode"],
            "servicePassportId": service.code[-6:],
            "serviceEpguId": "1",
            "stateOrgId": int(service.code[-6:]),
            "stateOrgCode": service.org_code,
            "stateStructureId": service.org_code,
            "stateStructureName": service.org_name,
            "userId": claims.subject,
            "ownerId": claims.subject,
            "personType": "LEGAL" if person is None else "PERSON",
            "sourceSystem": claims.client,
            "creationMode": "api",
            "formVersion": "1",
            "smevTx": str(uuid.uuid4()),
            "smevMessageId": "WAIT_RESPONSE",
            "userSelectedRegion": meta["region"],
            "location": meta["region"],
            "admLevelCode": "REGIONAL" if service.of_department else "FEDERAL",
            "edsStatus": "EDS_MANDATORY" if service.signed else "EDS_NOT_SUPPORTED",
            "paymentCount": 0,
            "noPaidPaymentCount": -1,
            "unreadMessageCnt": 0,
            "signCnt": 0,
            "qrlink": {
                "hasAltMimeType": False,
                "fileSize": 0,
                "canSentToMFC": False,
                "hasDigitalSignature": False,
            },
            "orderAttributes": [{"name": "policyNumber", "value": policy_number}] if policy_number else [],
        }
        return self._orders.new_draft(order, Actor(claims.client))

    def source(self, order_id: str) -> str | None:
        """Return the system that submitted an order, or None if the order does not exist."""
        record = self._system.collections["requests"].records.get(order_id)
        return None if record is None or record.deleted else record.fields()["order"].get("sourceSystem")

    def attach(self, order_id: str, rows: list[Body], field: str, actor: Actor) -> Record:
        """Replace the order's file list in `field` with `rows`, and return the updated record."""
        order: dict[str, Any] = self._system.get("requests", order_id).fields()["order"]
        order[field] = rows
        order["hasResult"] = field == "orderResponseFiles" or bool(order.get("hasResult"))
        return self._system.put_unchecked("requests", order_id, {"order": order}, actor)

    def _check_policy(self, number: object) -> None:
        if not isinstance(number, str) or not self._system.collections["policies"].named(number):
            text = "Поле «policyNumber»: такого полиса в системе нет"
            raise RequestRejected(RejectionReason.UNKNOWN_REFERENCE, text, "policyNumber")
