"""Store the template error that holds back a data type's documents, so that any process can report it."""

from collections.abc import Iterable
from typing import Final

import orjson

from medmost.domain.record import Side
from medmost.domain.wait_reasons import TEMPLATE_ERROR
from medmost.store import settings
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.translation import Message

_PREFIX: Final = "documents.template_error."


def save(tx: Transaction, kind: str, message: Message) -> None:
    settings.set_setting(tx, _PREFIX + kind, orjson.dumps(message.as_dict()).decode())


def current(tx: Transaction, kinds: Iterable[str]) -> dict[str, Message]:
    """Return the latest error of each data type that has a delivery waiting for a correct template."""
    stored = set(settings.names_with_prefix(tx, _PREFIX))
    return {
        kind: Message.from_dict(orjson.loads(settings.setting(tx, _PREFIX + kind) or ""))
        for kind in kinds
        if _PREFIX + kind in stored
        and deliveries.any_of_kind_waiting_for(tx, Side.GOSUSLUGI.value, kind, TEMPLATE_ERROR)
    }
