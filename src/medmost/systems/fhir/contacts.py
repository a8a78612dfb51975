"""Selection of the current name, phone number, email and address. Reads and writes use the same rules."""

from medmost.domain.record import Doc
from medmost.domain.values import normalize
from medmost.systems.fhir.datatypes import by_preference, elements, has_ended, string, strings

_NAME_USES = {"official": 0, "usual": 1, "": 1, "temp": 2}
_PERSONAL_USES = {"mobile": 0, "": 0, "home": 1, "temp": 2, "work": 3}
_ORGANIZATION_USES = {"work": 0, "": 0, "mobile": 1, "temp": 2}
_RUSSIA = frozenset({"", "ru", "rus", "643", "россия", "рф", "российская федерация", "russia"})


def current_name(person: Doc, today: str) -> Doc | None:
    """Return the legal name in use today. Nicknames, pseudonyms and previous names do not qualify."""
    names = [
        name
        for name in elements(person, "name")
        if string(name, "use") in _NAME_USES and not has_ended(name, today)
    ]
    ranked = by_preference(names, _NAME_USES, today)
    return next(
        (name for name in ranked if name.get("family") or name.get("given")), next(iter(ranked), None)
    )


def name_parts(name: Doc) -> tuple[str, list[str]]:
    """Return the family name, and the first name followed by the patronymic.

    Older N3.Health services write the patronymic as a second family name. A name that only has `text` is not
    split, because the order of its words is unknown.
    """
    family = strings(name, "family")
    given = strings(name, "given")
    if not family and not given:
        return string(name, "text"), []
    given += family[1:]
    return "".join(family[:1]), [*given[:1], *filter(None, [" ".join(given[1:])])]


def full_name(name: Doc) -> str:
    family, given = name_parts(name)
    return " ".join(filter(None, [family, *given]))


def current_contact(resource: Doc, system: str, today: str) -> Doc | None:
    """Return the preferred ContactPoint that is in use and that Gosuslugi can store.

    If there is none, return a malformed one, so that the mapping reports a gap instead of clearing the value.
    """
    is_person = resource.get("resourceType") != "Organization"
    entries = [
        e for e in elements(resource, "telecom") if e.get("system") == system and not has_ended(e, today)
    ]
    ranked = by_preference(entries, _PERSONAL_USES if is_person else _ORGANIZATION_USES, today)
    parse = normalize.phone if system == "phone" else normalize.email
    usable = [
        entry for entry in ranked if _is_usable(resource, system, string(entry, "value"), is_person=is_person)
    ]
    return next(iter(usable or [entry for entry in ranked if parse(string(entry, "value")) is None]), None)


def keep_current_contacts(resource: Doc, today: str) -> None:
    """Remove all phone numbers and emails except the current ones."""
    current = [current_contact(resource, system, today) for system in ("phone", "email")]
    kept = [
        entry
        for entry in elements(resource, "telecom")
        if entry.get("system") not in ("phone", "email") or any(entry is chosen for chosen in current)
    ]
    resource.pop("telecom", None)
    if kept:
        resource["telecom"] = kept


def _is_usable(resource: Doc, system: str, value: str, *, is_person: bool) -> bool:
    if system != "phone":
        return normalize.email(value) is not None if system == "email" else bool(value)
    number = normalize.phone(value)
    if number is None:
        return False
    if value.startswith("+"):
        return number.startswith("+7") or not is_person  # a Gosuslugi account has a Russian number
    # Without a country code, a number is Russian only if its area code and the address allow it.
    countries = {string(address, "country").casefold() for address in elements(resource, "address")}
    return number[2] in "3489" and (not countries or bool(countries & _RUSSIA))


def address_text(address: Doc) -> str:
    """Return an address as one line, in Russian postal order."""
    region = [string(address, name) for name in ("postalCode", "country", "state", "district", "city")]
    parts = dict.fromkeys(filter(None, [*region, *strings(address, "line")]))
    return string(address, "text") or ", ".join(parts)
