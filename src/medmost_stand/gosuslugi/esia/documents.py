"""A person's documents in ESIA, and the scope that grants access to each document type."""

from datetime import date

from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.esia.persons import ADULT_AGE, Citizen, age, document_id, seeded_rng, with_etag

SCOPES: dict[str, frozenset[str]] = {
    "RF_PASSPORT": frozenset({"id_doc"}),
    "FRGN_PASS": frozenset({"foreign_passport_doc"}),
    "RF_DRIVING_LICENSE": frozenset({"drivers_licence_doc"}),
    "MLTR_ID": frozenset({"military_doc"}),
    "RF_BRTH_CERT": frozenset({"birth_cert_doc"}),
    "MDCL_PLCY": frozenset({"medical_doc"}),
}
ALL_SCOPES = frozenset().union(*SCOPES.values())


def documents(
    citizen: Citizen,
    scopes: frozenset[str],
    policies: list[Body],
    today: date,
    *,
    verified_policies: bool = True,
) -> list[Body]:
    """Return the documents that `scopes` grant access to.

    `policies` are the portal's records with the person's policy number.
    """
    status = {} if verified_policies else {"vrfStu": "NOT_VERIFIED"}
    permitted = [
        document
        for document in (
            *_identity_documents(citizen, today),
            *(_policy(citizen, policy) | status for policy in policies),
        )
        if SCOPES[str(document["type"])] & scopes
    ]
    verified = "VERIFIED" if citizen["trusted"] else "NOT_VERIFIED"
    return [
        with_etag({"stateFacts": ["Identifiable"], "vrfStu": verified, **document}) for document in permitted
    ]


def _identity_documents(citizen: Citizen, today: date) -> list[Body]:
    rng = seeded_rng(citizen, "papers")
    birth_date = date.fromisoformat(citizen["birth_date"])
    number = f"{rng.randrange(10**6):06d}"
    certificate = {
        "id": document_id(citizen, "birth"),
        "type": "RF_BRTH_CERT",
        "series": f"{rng.choice(('I', 'II', 'III'))}-МЮ",
        "number": f"{rng.randrange(10**6):06d}",
        "issueDate": f"{birth_date:%d.%m.%Y}",
        "issuedBy": "Отдел ЗАГС г. Москвы",
    }
    if age(citizen, today) < 14:  # Passports are issued at age 14.
        return [certificate]
    issue_date = date(
        min(birth_date.year + (20 if age(citizen, today) >= 20 else 14), today.year),
        birth_date.month,
        min(birth_date.day, 28),
    )
    passport = {
        "id": document_id(citizen, "identity"),
        "type": "RF_PASSPORT",
        "series": f"45{issue_date.year % 100:02d}",
        "number": number,
        "issueDate": f"{issue_date:%d.%m.%Y}",
        "issueId": f"77{rng.randrange(1000):04d}",
        "issuedBy": "ГУ МВД России по г. Москве",
    }
    issued = [passport, certificate]
    if age(citizen, today) >= ADULT_AGE and rng.random() < 0.4:
        driving_license = {
            "id": document_id(citizen, "licence"),
            "type": "RF_DRIVING_LICENSE",
            "series": "9900",
        }
        expiry = {"issueDate": f"{issue_date:%d.%m.%Y}", "expiryDate": f"01.01.{today.year + 4}"}
        issued.append(driving_license | {"number": f"{rng.randrange(10**6):06d}"} | expiry)
    return issued


def _policy(citizen: Citizen, policy: Body) -> Body:
    """Build an `MDCL_PLCY` document.

    A current policy has no series, and its 16-digit number is also the `unitedNumber`.
    """
    number = str(policy.get("Номер полиса", ""))
    series, bare_number = (number[:4], number[4:]) if number.startswith("7700") else (None, number)
    fields = {
        "id": document_id(citizen, f"policy/{number}"),
        "type": "MDCL_PLCY",
        "series": series,
        "number": bare_number,
        "unitedNumber": number if series is None else None,
        "medicalOrg": policy.get("Страховая организация"),
        "issueDate": policy.get("Дата выдачи"),
        "expiryDate": policy.get("Действует до"),
    }
    return {name: value for name, value in fields.items() if value is not None}
