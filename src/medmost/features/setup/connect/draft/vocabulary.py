"""The names that APIs commonly use, as patterns for `plain_name`. An earlier alternative is preferred."""

import re
from collections.abc import Collection, Iterable
from typing import Final

from medmost.features.rollout.mappings.members import ANY_KEY, plain_name

DOCTORS: Final = "doctors? practitioners? physicians?"
"""The names of a list of doctors. It stands for the schedules unless the API has both."""
DEPARTMENTS: Final = "departments? branch(es)?"
"""The names of a list of a clinic's parts. It stands for the clinics unless the API has both."""
KINDS: Final = {
    "organization": "(medical)?organi[sz]ations? clinics? lpus? facilit(y|ies) hospitals? "
    f"offices? businesses {DEPARTMENTS}",
    "policy": "patients? polic(y|ies) persons? people insured (patient)?cards? clients? customers?",
    "schedule": f"schedules? timetables? {DOCTORS}",
    "slot": "(time)?slots?",
    "visit": "(individual)?appointments? visits? bookings? receptions? encounters?",
    "result": "(lab|laboratory|test)?results? (lab|diagnostic)reports? labs? labtests? "
    "analyses stud(y|ies) laboratories",
    "vaccination": "vaccinations? immuni[sz]ations? patientvaccine(s|records) shots",
    "request": "requests? applications?",
}
LABORATORY: Final = "lab.* analyses"
"""The names of a list whose results all belong to the laboratory category."""
SAVED_LISTS: Final = {kind: f"{'patient' if kind == 'policy' else kind}s.json" for kind in KINDS}
"""A file name that selects each kind."""
_KEY: Final = re.compile(r"\([^/]*\)")
"""An ID that follows the name of its collection, as in `Patients({ID})`."""
LIST_VERBS: Final = "changes changed list search query find"
RELATIONSHIP: Final = "relationships({})dataid"
"""The ID of a referenced record in JSON:API, given the pattern of the reference's name."""
_PATIENT: Final = "patient|person|client|customer|card"
PATIENT_ID: Final = (
    f"({_PATIENT})(id|uid|uuid|guid|ref|no|code|linksself)? pid {RELATIONSHIP.format(_PATIENT)}"
)
POLICY_NUMBER: Final = "policy(number|no)? enp oms(number)?"
VERSION: Final = "(row|record|lock)?version(id|no|number)? rev(ision)?(no)? ver lock"
CHANGED: Final = (
    "(date)?(last)?(updated?|modified|modify|changed?|edited)"
    "(at|on|date|time|datetime|ts|utc)? mtime timestamp"
)
DELETED: Final = "(is)?(deleted|removed)(at|on|flag)?"
ORIGIN: Final = "(origin|external|partner)(id|ref)"
SINCE: Final = ".*(updated?|modif|change).*(since|after|from|gte?) since"
SIZE: Final = "(page)?size perpage limit count top take rows length maxresults"
PAGE: Final = "page(no|num|number|index)?"
OFFSET: Final = "offset skip start(index)?"
TOKEN: Final = "(next|page|continuation)*(token|cursor) continuation after"  # noqa: S105  # parameter names
NEXT: Final = "(odata)?next(page)?(token|cursor|url|link)? cursor continuation(token)?"
TOTAL: Final = "total(count|entries|items|elements|records)? odatacount"
EXPAND: Final = "expand include embed populate with"
LOGIN: Final = "(auth|obtain|api)?token(auth)? (log|sign)in auth(enticate)? sessions? jwt"
ITEMS: Final = "items data results rows content records entries value list"
CODES: Final = {
    "male": "m man м муж мужской",
    "female": "f w woman ж жен женский",
    "booked": "scheduled planned confirmed active",
    "arrived": "checkedin",
    "fulfilled": "completed? done finished",
    "noshow": "missed",
    "cancelled": "canceled",
    "closed": "inactive",
    "free": "available",
    "busy": "booked taken",
    "final": "ready completed? done signed corrected amended",
    "preliminary": "draft pending inprogress",
    "laboratory": "lab",
    "normal": "n",
    "low": "l",
    "high": "h",
    "abnormal": "a",
}
RESTRICTED: Final = "(is)?(confidential|restricted|sensitive)"
"""The names of a flag that keeps a record from the patient."""
RANGE: Final = "(ref(erence)?|norm(al)?)(range|interval|values?|text)? range"
"""The names of a reference range that is one text."""
CANCEL: Final = re.compile(r"/cancel/?$")
"""The end of the URL of a request that cancels a record."""


def named(patterns: str, paths: Iterable[str], *, nested: bool = False) -> str | None:
    """Return the best match. With `nested`, the last name of a path matches too."""
    candidates = sorted((path for path in paths if ANY_KEY not in path), key=lambda path: path.count("."))
    for last_only in (False, True) if nested else (False,):
        for pattern in patterns.split():
            for path in candidates:
                if re.fullmatch(pattern, plain_name(path.rpartition(".")[2] if last_only else path)[:64]):
                    return path
    return None


def kind_named(name: str) -> str | None:
    return next((kind for kind, patterns in KINDS.items() if named(patterns, [name])), None)


def collection_of(path: str) -> str | None:
    """Return the segment of a URL that names a known kind, ignoring IDs and verbs after it."""
    names = [
        name
        for name in re.split(r"[/:]", _KEY.sub("/", CANCEL.sub("", path)))
        if name and "{" not in name and not named(LIST_VERBS, [name])
    ]
    return names[-1] if names and kind_named(names[-1]) else None


def resource_types(paths: Collection[str]) -> list[str]:
    """Return the members in which JSON:API names the collection of a record or of a referenced record."""
    if not ("type" in paths and any(path.startswith("attributes.") for path in paths)):
        return []
    return [path for path in paths if re.fullmatch(r"(relationships\.[^.]+\.data\.)?type", path)]


def bookkeeping(paths: Iterable[str]) -> list[str]:
    """Return the members that only state when or by whom a row was created or saved."""
    return [
        path for path in paths if named(f"{CHANGED} (date)?created(at|on|by)? (modified|updated)by", [path])
    ]
