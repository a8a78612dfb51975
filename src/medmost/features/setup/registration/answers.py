"""Store answers in the configuration directory, and find out which questions it already answers."""

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.domain.errors import Fatal
from medmost.features.setup.registration.config_editor import ACCESS_FILE, Installation
from medmost.features.setup.registration.questions import BY_KEY, LOGINS, NONE, REGISTERS_RESULTS, Question
from medmost.files.access import reason
from medmost.translation import gettext as _

_SQLITE: Final = "sqlite:///"
_DEFAULT_DATABASE: Final = f"{_SQLITE}state.db"
_DECLINED: Final = "none"
"""The table of `ACCESS_FILE` that lists the questions whose answer was `NONE`."""


def current(installation: Installation, key: str) -> str:
    """Return the setting that a question sets, or an empty string."""
    return installation.setting(*BY_KEY[key].location)


def is_answered(installation: Installation, key: str) -> bool:
    """Return whether a question has an answer. A placeholder, a default or "no" is not an answer."""
    if installation.value(ACCESS_FILE, _DECLINED, key):
        return True
    question, value = BY_KEY[key], current(installation, key)
    if question.secret_file and value.startswith("file:"):
        path = installation.folder / value.removeprefix("file:")
        return path.is_file() and path.stat().st_size > 0
    if key == "gosuslugi.certificate":
        return bool(installation.secret("gosuslugi.cert.pem"))
    if key == "state.url":
        return value not in ("", _DEFAULT_DATABASE) or _has_sqlite_file(installation)
    if key.endswith(".base_url"):  # `medmost init` writes a host that is reserved by RFC 2606
        return bool(value) and not (urlsplit(value).hostname or "").endswith(".invalid")
    empty = ("",) if question.may_be_none else ("", "[]", "{}", "False")
    return value not in empty


def store_answers(installation: Installation, answers: Mapping[str, str]) -> None:
    """Store the validated answers, except for the environment and the signing certificate.

    Raises:
        Fatal: MM-ACC-ANSWER if an answer does not apply to this installation. Nothing is stored then.
    """
    _reject_inapplicable(installation, answers)
    for key, value in answers.items():
        question = BY_KEY[key]
        is_none = value == NONE and (question.may_be_none or key == "state.url")
        if key == REGISTERS_RESULTS:
            _store_result_channel(installation, value)
        if key == "state.url":
            _store_database(installation, _DEFAULT_DATABASE if is_none else value)
        elif key == "emias.title":
            installation.put_definition("title", {"ru": value, "en": value})
        elif key == "emias.authentication":
            installation.put_definition("login", LOGINS[value])
        elif key == "gosuslugi.remd.trusted":
            if not is_none:
                installation.put_secret("ips.pem", value)
            installation.put(*question.location, [] if is_none else ["secrets/ips.pem"])
        elif question.convert is not None:
            installation.put(
                *question.location, _setting_value(installation, question, value, is_none=is_none)
            )
        installation.put(ACCESS_FILE, _DECLINED, key, True if is_none else None)


def _store_result_channel(installation: Installation, answer: str) -> None:
    """Send no results that the clinic's system registers itself, because the citizen would see each twice."""
    channel = installation.channels().get("result")
    if (answer, channel) == ("yes", "remd"):
        installation.put("systems.toml", "gosuslugi.channels", "result", "none")
    elif (answer, channel, current(installation, REGISTERS_RESULTS)) == ("no", "none", "yes"):
        installation.put("systems.toml", "gosuslugi.channels", "result", "remd")


def _setting_value(installation: Installation, question: Question, value: str, *, is_none: bool) -> object:
    if is_none and question.convert is str:
        return None
    if question.secret_file:
        installation.put_secret(question.secret_file, value)
        return f"file:secrets/{question.secret_file}"
    return question.convert(value) if question.convert else value


def _reject_inapplicable(installation: Installation, answers: Mapping[str, str]) -> None:
    if "emias.authentication" in answers and installation.clinic_system().fhir is None:
        message = _("emias.authentication applies only to a FHIR server: set login in the system file")
        raise Fatal("MM-ACC-ANSWER", message)
    url, previous = answers.get("state.url"), installation.value(*BY_KEY["state.url"].location)
    if url is None or (_DEFAULT_DATABASE if url == NONE else url) == (previous or _DEFAULT_DATABASE):
        return
    if _has_sqlite_file(installation):  # an empty database would forget the consents and their withdrawals
        message = _("state.url: a database already exists; run medmost database move, and edit medmost.toml")
        raise Fatal("MM-ACC-ANSWER", message)


def _has_sqlite_file(installation: Installation) -> bool:
    url = current(installation, "state.url") or _DEFAULT_DATABASE
    return url.startswith(_SQLITE) and (installation.folder / url.removeprefix(_SQLITE)).exists()


def _store_database(installation: Installation, url: str) -> None:
    """Set the database. A process never creates the patient key file for a shared one, so create it here."""
    was_shared = current(installation, "state.url").startswith("postgresql:")
    installation.put("medmost.toml", "state", "url", url)
    if was_shared or url.startswith(_SQLITE):
        return
    path = installation.folder / (installation.setting("medmost.toml", "state", "people") or "medmost.people")
    try:
        PatientKeyFile.create(path)
    except OSError as error:
        raise Fatal("MM-CFG-FILE", reason(path, error)) from error
