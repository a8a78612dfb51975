"""Conservative matching of patient identities. The functions are pure.

Patients are never matched by name alone, because a city the size of Moscow is certain to have people with the
same name and birth date (rule: never-by-name). `same_person` returns `same` only if the policy number, the
birth date and either the SNILS (personal insurance account number) or the full name match. Matching
attributes never outweigh a contradiction. An uncertain result is `ambiguous` and requires manual review.
"""

import re
import unicodedata
from collections.abc import Collection
from typing import Any, Literal

import msgspec
from stdnum import luhn

from medmost.domain.patients.names import is_placeholder, is_respelling
from medmost.domain.record import Fields

Same = Literal["same", "different", "ambiguous"]
Agreement = Literal["agree", "differ", "unknown"]

PLACEHOLDER_DATES = frozenset({"0001-01-01", "1900-01-01", "9999-12-31"})
"""Placeholder values that systems use for an unknown birth date."""
PLACEHOLDER_SNILS = frozenset({"00000000000"})
_LATIN = "ABCEHKMOPTXY"
_CYRILLIC = "АВСЕНКМОРТХУ"
_LOOKALIKE = str.maketrans(_LATIN, _CYRILLIC)
_MARKS = str.maketrans(
    dict.fromkeys("\u2010\u2011\u2012\u2013\u2014\u2212", "-")
    | dict.fromkeys("`\u2018\u2019\u02bc", "'")
    | {".": ""}
)
_WORD = re.compile(r"[^\W\d_]+")


class Person(msgspec.Struct, frozen=True, kw_only=True):
    """The patient attributes of one record, normalized by `values`. A missing attribute is None."""

    policy_number: str | None = None
    birth_date: str | None = None  # YYYY-MM-DD
    snils: str | None = None  # 11 digits
    last_name: str | None = None
    first_name: str | None = None
    patronymic: str | None = None
    sex: str | None = None
    former: frozenset[str] = frozenset()
    """The patient's previous policy numbers.

    A number that was merged or replaced remains valid for lookups (rule: former-numbers-count).
    """


ATTRIBUTES = tuple(name for name in Person.__struct_fields__ if name != "former")
"""The policy fields that identify the policyholder."""


class IdentityVerdict(msgspec.Struct, frozen=True):
    """The result of an identity comparison.

    `reasons` contains attribute names, never values, and is intended for operators. Return only `answer` to a
    citizen or an external caller, because knowing which attribute failed would help them guess its value.
    """

    answer: Same
    reasons: tuple[str, ...] = ()


def person_of(fields: Fields, former: Collection[str] = ()) -> Person:
    """Return the patient attributes of a canonical policy record.

    Placeholder values such as 1900-01-01 are treated as missing.
    """
    attributes: dict[str, Any] = {name: fields.get(name) or None for name in ATTRIBUTES}
    if attributes["birth_date"] in PLACEHOLDER_DATES:
        attributes["birth_date"] = None
    if attributes["snils"] in PLACEHOLDER_SNILS:
        attributes["snils"] = None
    return Person(**attributes, former=frozenset(former))


def same_person(a: Person, b: Person) -> IdentityVerdict:
    """Determine whether two records describe the same patient. The comparison is symmetric."""
    number = _compare_policy_numbers(a, b)
    snils = _compare_values(a.snils, b.snils)
    birth = _compare_values(a.birth_date, b.birth_date)
    contradictions = _contradictions(a, b, snils, birth)
    if number == "agree":
        return _compare_with_same_number(a, b, snils, birth, contradictions)
    reasons = ("policy_number", *contradictions)
    if snils == "agree":  # an unreported new policy number, or another patient's SNILS
        return IdentityVerdict("ambiguous", reasons)
    # A contradiction suggests twins or other relatives. Without one, the records may belong to two patients
    # with the same name or to one patient with two policies.
    if number == "differ":
        return IdentityVerdict("different" if contradictions else "ambiguous", reasons)
    return IdentityVerdict("different" if len(contradictions) > 1 else "ambiguous", reasons)


def _compare_with_same_number(
    a: Person, b: Person, snils: Agreement, birth: Agreement, contradictions: tuple[str, ...]
) -> IdentityVerdict:
    """Compare two patients whose policy numbers match."""
    if len(contradictions) > 1 and snils != "agree":  # probably the number of a child or a twin
        return IdentityVerdict("different", contradictions)
    if contradictions:
        return IdentityVerdict("ambiguous", contradictions)
    if birth == "unknown":
        return IdentityVerdict("ambiguous", ("birth_date",))
    if snils == "agree":  # a match even if the last name has changed
        return IdentityVerdict("same")
    mismatches = tuple(name for name in ("last_name", "first_name") if _compare_names(a, b, name) != "agree")
    if _compare_names(a, b, "patronymic") == "differ":
        mismatches = (*mismatches, "patronymic")
    return IdentityVerdict("ambiguous", mismatches) if mismatches else IdentityVerdict("same")


def same_person_by_identity(a: Person, b: Person) -> IdentityVerdict:
    """Like `same_person`, for a policy number that is no evidence, because anyone could have entered it.

    Both records must have the same SNILS, birth date and first name. A namesake differs in the SNILS, and a
    card with a relative's SNILS differs in the birth date or, for a twin, in the first name.
    """
    verdict = same_person(a, b)
    agreements = {
        "snils": _compare_values(a.snils, b.snils) == "agree",
        "birth_date": _compare_values(a.birth_date, b.birth_date) == "agree",
        "first_name": _is_name(a.first_name) and _compare_names(a, b, "first_name") == "agree",
    }
    unproven = tuple(name for name, agrees in agreements.items() if not agrees)
    return IdentityVerdict("ambiguous", unproven) if unproven and verdict.answer == "same" else verdict


def name_and_birth(person: Person) -> str | None:
    """Return the lookup key for a patient without a SNILS. The key is not unique.

    Return None if the birth date is missing or if both the first and the last name are missing. One name is
    sufficient, because some patients have only one.
    """
    if person.birth_date is None or person.last_name is person.first_name is None:
        return None
    return "|".join((person.birth_date, name_key(person.last_name or ""), name_key(person.first_name or "")))


def same_holder(a: Person, b: Person) -> IdentityVerdict:
    """Determine whether two policies with different numbers belong to the same patient.

    The comparison is symmetric. `same` requires the SNILS, the birth date and the full name to match, because
    a partial name is too common. If the SNILS matches but another attribute differs, the result is
    `ambiguous`. The last name may have changed after a marriage, or the SNILS may be another patient's.
    """
    snils = _compare_values(a.snils, b.snils)
    birth = _compare_values(a.birth_date, b.birth_date)
    mismatches = dict.fromkeys(_contradictions(a, b, snils, birth))
    if birth != "agree":
        mismatches["birth_date"] = None
    names = {name: _compare_names(a, b, name) for name in ("last_name", "first_name")}
    any_name_matches = "agree" in names.values()  # some patients have only one name
    mismatches |= dict.fromkeys(
        name
        for name, agreement in names.items()
        if agreement != "agree" and not (any_name_matches and getattr(a, name) is getattr(b, name) is None)
    )
    if snils == "agree" and not (_is_name(a.first_name) and _is_name(b.first_name)):
        mismatches["first_name"] = None  # newborn twins have no first names yet and use their mother's SNILS
    if _compare_names(a, b, "patronymic") == "differ":
        mismatches["patronymic"] = None
    if snils == "agree":
        return IdentityVerdict("ambiguous", tuple(mismatches)) if mismatches else IdentityVerdict("same")
    if mismatches:
        return IdentityVerdict("different", tuple(mismatches))
    return IdentityVerdict("ambiguous", ("snils",))


def compare_with_consenter(consenter: Person, current: Person) -> IdentityVerdict:
    """Determine whether a policy still describes the person who consented. Its number is ignored.

    A new last name alone is permitted. An unchanged SNILS also permits a new patronymic, or one correction of
    the sex, the birth date or the first name, even together with a new last name. Every other change is
    `ambiguous`, or `different` if it is too large to be a correction. The comparison is symmetric.
    """
    snils = _compare_values(consenter.snils, current.snils)
    birth = _compare_values(consenter.birth_date, current.birth_date)
    contradictions = _contradictions(consenter, current, snils, birth)
    renamed = [
        name for name in ("last_name", "patronymic") if _compare_names(consenter, current, name) == "differ"
    ]
    changed = (*contradictions, *renamed)
    if not changed:
        return IdentityVerdict("same")
    named = _compare_names(consenter, current, "first_name") == "agree"
    if changed == ("last_name",) and named and birth == "agree":
        return IdentityVerdict("same")
    if snils != "agree":
        return IdentityVerdict("different" if len(contradictions) > 1 else "ambiguous", changed)
    if not contradictions or _is_one_correction(consenter, current, contradictions, renamed):
        return IdentityVerdict("same")
    replaced = {"last_name", "first_name", "birth_date"}.issubset(changed)
    replaced = replaced and not _has_swapped_names(consenter, current)
    return IdentityVerdict("different" if replaced else "ambiguous", changed)


def _is_one_correction(a: Person, b: Person, contradictions: tuple[str, ...], renamed: list[str]) -> bool:
    """Return whether one correction, and possibly a marriage, explains the differences under one SNILS."""
    same_patronymic = "patronymic" not in renamed or _is_respelled(a.patronymic, b.patronymic)
    if contradictions == ("first_name",):
        return _compare_values(a.birth_date, b.birth_date) == "agree" and (
            _has_swapped_names(a, b) or (same_patronymic and _is_respelled(a.first_name, b.first_name))
        )
    if len(contradictions) > 1 or not same_patronymic or _compare_names(a, b, "first_name") != "agree":
        return False
    # A stranger with the same first name would differ in the last name and in the entire birth date.
    return contradictions == ("sex",) or not renamed or _is_date_typo(a.birth_date or "", b.birth_date or "")


def _is_respelled(x: str | None, y: str | None) -> bool:
    return _is_name(x) and _is_name(y) and is_respelling(name_key(x or ""), name_key(y or ""))


def _has_swapped_names(a: Person, b: Person) -> bool:
    """Return whether the first name of one record is in another name field of the other record."""
    return any(
        _compare_names(a, b, name) != "agree" and name_key(x.first_name) == name_key(getattr(y, name) or "")
        for x, y in ((a, b), (b, a))
        if x.first_name
        for name in ("last_name", "patronymic")
    )


def _is_date_typo(x: str, y: str) -> bool:
    """Return whether two dates differ in one part, or have the day and the month swapped."""
    first = x.split("-")
    second = y.split("-")
    return sorted(first) == sorted(second) or sum(map(str.__ne__, first, second, strict=False)) == 1


def shares_snils_with_consenter(consenter: Person, other: Person) -> bool:
    """Return whether a link may cover another policy without an operator's confirmation."""
    return (
        _compare_values(consenter.snils, other.snils) == "agree"
        and _is_name(other.first_name)
        and _compare_names(consenter, other, "first_name") == "agree"
        and compare_with_consenter(consenter, other).answer == "same"
    )


def has_other_policy(previous: Person, current: Person) -> bool:
    """Return whether a card has another valid policy number, and no SNILS shows that its holder is the same.

    A number with a typo fails its checksum, and a temporary certificate has none, so neither counts.
    """
    is_replaced = _compare_policy_numbers(previous, current) == "differ"
    return is_replaced and not shares_snils_with_consenter(previous, current)


def has_same_name(a: Person, b: Person) -> bool:
    """Return whether the last and first names match. A placeholder, which twins share, does not."""
    names_agree = all(_compare_names(a, b, name) == "agree" for name in ("last_name", "first_name"))
    return names_agree and _is_name(a.first_name)


def completed(person: Person, source: Person) -> Person:
    """Return `person` with its missing attributes and a placeholder first name taken from `source`."""
    missing = {name: getattr(source, name) for name in ATTRIBUTES if getattr(person, name) is None}
    if not _is_name(person.first_name) and _is_name(source.first_name):
        missing["first_name"] = source.first_name
    return msgspec.structs.replace(person, **missing)


def contradictions_between(a: Person, b: Person) -> tuple[str, ...]:
    """Return those of the SNILS, birth date, first name and sex that both records have, and that differ."""
    snils = _compare_values(a.snils, b.snils)
    return _contradictions(a, b, snils, _compare_values(a.birth_date, b.birth_date))


def _contradictions(a: Person, b: Person, snils: Agreement, birth: Agreement) -> tuple[str, ...]:
    """Return the differing attributes that are unlikely to change for one patient.

    A different last name or patronymic does not support a match, but it is not a contradiction.
    """
    comparisons = {
        "birth_date": birth,
        "snils": snils,
        "first_name": _compare_names(a, b, "first_name"),
        "sex": _compare_values(a.sex, b.sex),
    }
    return tuple(name for name, agreement in comparisons.items() if agreement == "differ")


# ---------------------------------------------------------------- attribute comparison
def _compare_values(x: str | None, y: str | None) -> Agreement:
    if x is None or y is None:
        return "unknown"
    return "agree" if x == y else "differ"


def _compare_policy_numbers(a: Person, b: Person) -> Agreement:
    """Compare the policy numbers, including previous ones.

    The result is `differ` only if both are valid ENPs (unified policy numbers). A mismatch that involves any
    other type of number is inconclusive.
    """
    if a.policy_number is None or b.policy_number is None:
        return "unknown"
    if a.policy_number == b.policy_number or a.policy_number in b.former or b.policy_number in a.former:
        return "agree"
    return "differ" if _is_enp(a.policy_number) and _is_enp(b.policy_number) else "unknown"


def _is_enp(number: str) -> bool:
    return len(number) == 16 and number.isascii() and number.isdigit() and luhn.is_valid(number)


def _compare_names(a: Person, b: Person, name: str) -> Agreement:
    x = getattr(a, name)
    y = getattr(b, name)
    if x is None or y is None:
        return "unknown"
    if name_key(x) == name_key(y):
        return "agree"
    # Two different placeholders distinguish twins. A last name can look like a placeholder and be real.
    return "unknown" if name != "last_name" and _is_name(x) != _is_name(y) else "differ"


def _is_name(name: str | None) -> bool:
    return name is not None and not is_placeholder(name_key(name))


def name_key(name: str) -> str:
    """Normalize a name for comparison.

    Convert it to uppercase, replace Ё with Е, remove periods, and normalize dashes, apostrophes and
    whitespace. Latin homoglyphs in a Cyrillic word are converted to Cyrillic.
    """
    folded = unicodedata.normalize("NFC", name).upper().translate(_MARKS).replace("Ё", "Е")
    spaced = " ".join(folded.replace("-", " - ").split()).replace(" - ", "-")
    return _WORD.sub(lambda word: _as_cyrillic(word[0]), spaced)


def _as_cyrillic(word: str) -> str:
    """Replace Latin homoglyphs with Cyrillic letters.

    A word that contains any other Latin letter is returned unchanged.
    """
    converted = word.translate(_LOOKALIKE)
    return word if any(letter.isascii() for letter in converted) else converted


def may_be_different_patients(is_policy: bool, known: Fields | None, incoming: Fields | None) -> bool:
    """Return whether two newly matched policy records may belong to different patients.

    Such records are never paired automatically (rule: never-by-name). If one attribute differs and all the
    others match, return False, because the difference is handled as a field conflict for an operator.
    """
    if not is_policy or known is None or incoming is None:
        return False
    a = person_of(known)
    b = person_of(incoming)
    reasons = same_person(a, b).reasons
    # If there are several reasons, ignoring the first still leaves the others to prevent a match.
    return bool(reasons) and not _matches_except(reasons[0], a, b)


def _matches_except(name: str, a: Person, b: Person) -> bool:
    """Return whether the patients match if the attribute `name`, which both must have, is ignored."""
    if name not in ("snils", "sex", "first_name", "birth_date") or None in (
        getattr(a, name),
        getattr(b, name),
    ):
        return False
    if name == "birth_date":  # without the birth date, both the SNILS and the full name must match
        birth_date = a.birth_date
        without_snils = (
            msgspec.structs.replace(a, snils=None),
            msgspec.structs.replace(b, snils=None, birth_date=birth_date),
        )
        return a.snils is not None and a.snils == b.snils and same_person(*without_snils).answer == "same"
    without_attribute = (msgspec.structs.replace(person, **{name: None}) for person in (a, b))
    return same_person(*without_attribute).answer == "same"
