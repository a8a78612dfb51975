"""Labels for the deliveries and errors of a record."""

from typing import Final

from medmost.i18n.labels import Choices, Label

DELIVERY_STATE_LABELS: Final = Choices(
    {
        "awaiting_answer": Label("awaiting the system's response"),
        "dead": Label("not delivered in 72 hours"),
        "due": Label("to be sent"),
        "in_flight": Label("sending"),
        "waiting": Label("delayed"),
    }
)

SENT_BY_LABELS: Final = Choices(
    {
        "exchange": Label("through the exchange API"),
        "nobody": Label("not sent by medmost"),
        "smev3": Label("as an event through SMEV 3"),
    }
)
"""The channel through which the status of a request was sent."""

ATTRIBUTE_LABELS: Final = Choices(
    {
        "last_name": Label("Last name"),
        "first_name": Label("First name"),
        "patronymic": Label("Patronymic"),
        "birth_date": Label("Birth date"),
        "sex": Label("Sex"),
        "snils": Label("SNILS"),
        "policy_number": Label("Policy number"),
    }
)
SEX_LABELS: Final = Choices({"female": Label("female"), "male": Label("male")})
PERSON_ROLE_LABELS: Final = Choices(
    {
        "stored": Label("Stored details"),
        "incoming": Label("Incoming details"),
        "recipient": Label("Current patient"),
        "linked": Label("Linked patient"),
        "holder": Label("Holder of the number"),
    }
)
DISPLAY_LABELS: Final = Choices(
    {
        "yes": Label("The citizen sees this record on Gosuslugi."),
        "no": Label("The citizen does not see this record on Gosuslugi."),
        "previous": Label("The citizen sees a copy that may be outdated."),
        "outdated": Label("The citizen sees an outdated copy."),
        "notice": Label("The citizen sees only a notice that the record is being corrected."),
        "wrong": Label("The citizen sees a wrong copy, which must be withdrawn."),
    }
)
