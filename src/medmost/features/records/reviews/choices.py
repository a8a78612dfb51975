"""The labels of the causes of a review, and what a reviewer checks for each."""

from typing import Final

from medmost.domain.results.doubts import UNREADABLE_TYPES, DoubtCause
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang

DOUBT_LABELS: Final = Choices(
    {
        DoubtCause.OTHER_PATIENT: Label("an order, Encounter or specimen names another patient"),
        DoubtCause.ORDER: Label("the order names an HIV test"),
        DoubtCause.MENTION: Label("the text mentions HIV"),
        DoubtCause.CHANGED: Label("the record has changed since it was withheld"),
        DoubtCause.UNREADABLE: Label("an order, Encounter or episode is refused or not found"),
        DoubtCause.NO_ORDERS: Label("the server refuses orders"),
        DoubtCause.NO_ENCOUNTERS: Label("the server refuses Encounters"),
        DoubtCause.NO_EPISODES: Label("the server refuses episodes of care"),
    }
)
_ADVICE: Final = {
    DoubtCause.OTHER_PATIENT: Label(
        "Ask the clinic whose record it is. Release it only if it is this patient's."
    ),
    DoubtCause.UNREADABLE: Label(
        "The server may be hiding a restricted resource. Release the record only if the clinic confirms that "
        "it is not restricted. It is sent automatically when the resource can be read."
    ),
}
_TEST_ADVICE: Final = Label(
    "Withhold a result that reveals an HIV test, even a negative one. Release any other."
)
_TYPE_ADVICE: Final = Label(
    "Have the clinic grant medmost the scope system/{type}.rs. The records are then sent automatically. If "
    "the clinic never restricts this type, add “fhir: {{unavailable: [{type}]}}” to the system file instead. "
    "Its labels are then ignored."
)


def advice(cause: str, lang: Lang) -> str:
    if cause in UNREADABLE_TYPES:
        return _TYPE_ADVICE.text(lang).format(type=cause)
    return _ADVICE.get(DoubtCause(cause), _TEST_ADVICE).text(lang)
