"""The `medmost access` command, which reports registration progress and prompts for missing values."""

import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from medmost.domain.errors import Fatal, MedmostError
from medmost.i18n.system_titles import apply_system_titles
from medmost.terminal.config import config_folder
from medmost.terminal.options import Config, Json
from medmost.terminal.output import as_json, err, localized, out, print_error, print_wrapped
from medmost.translation import Message
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.features.setup.registration.config_editor import Installation
    from medmost.features.setup.registration.questions import Question
    from medmost.features.setup.registration.service import RegistrationStatus


def access(
    config: Config = None,
    answers: Annotated[Path | None, typer.Option("--answers", help="TOML file with answers")] = None,
    set_: Annotated[
        list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="set one answer")
    ] = None,
    register: Annotated[
        bool, typer.Option("--register", help="register through the simulator's API")
    ] = False,
    json: Json = False,
) -> None:
    """Enter what the configured channels need, and list what is missing.

    It creates the key, the certificate request and the application forms, and stores secrets, URLs and
    required settings. Exit with 1 while a required value is missing.
    """
    import asyncio

    from medmost.config.system_files import systems_in, use_titles
    from medmost.features.setup.registration.config_editor import Installation
    from medmost.features.setup.registration.service import apply_answers, registration_status

    installation = Installation(config_folder(config))
    use_titles(systems_in(installation.folder))
    values = _collect_values(answers, set_ or [])
    status = apply_answers(installation, values)
    if register:
        # Imported lazily, because it loads the HTTP client.
        from medmost.features.setup.registration.registration import register as register_clients

        asyncio.run(register_clients(installation, values))
        apply_answers(installation, {})
    elif not values and not json and sys.stdin.isatty():
        _prompt_for_missing(installation, status)
    use_titles(systems_in(installation.folder))  # an answer may have renamed the clinic's system
    status = registration_status(installation)
    _print_status(installation, status, json)
    raise typer.Exit(0 if status.ready else 1)


def _collect_values(answers: Path | None, assignments: list[str]) -> dict[str, str]:
    """Return the validated values from the answers file, overridden by the `--set` options."""
    from medmost.features.setup.registration.questions import read_answers, validate_answer

    raw = read_answers(answers) if answers is not None else {}
    base_dir = answers.parent if answers is not None else Path.cwd()
    values = {key: validate_answer(key, value, os.environ, base_dir) for key, value in raw.items() if value}
    for assignment in assignments:
        key, separator, value = assignment.partition("=")
        if not separator:
            raise Fatal("MM-ACC-ANSWER", _(t"--set {key}: expected KEY=VALUE"))
        values[key] = validate_answer(key, value, os.environ, Path.cwd())
    return values


def _prompt_for_missing(installation: Installation, status: RegistrationStatus) -> None:
    """Prompt the user for each missing value. Empty input skips the value."""
    from medmost.features.setup.registration.answers import is_answered
    from medmost.features.setup.registration.questions import BY_KEY
    from medmost.features.setup.registration.service import apply_answers

    def next_key() -> str | None:
        """Return the first open question. An answer can add steps, such as a gateway's credentials."""
        keys = (key for step in status.steps if not step.done for key in step.questions)
        return next((key for key in keys if key not in asked and not is_answered(installation, key)), None)

    err.print(_("Press Enter to skip a value and set it later."))
    asked: set[str] = set()
    while key := next_key():
        asked.add(key)
        value = _prompt(BY_KEY[key])
        if value is None:
            continue
        try:
            status = apply_answers(installation, {key: value})
        except MedmostError as error:
            print_error(error)


def _prompt(question: Question) -> str | None:
    from medmost.features.setup.registration.questions import validate_answer

    while True:
        prompt = apply_system_titles(localized(question.prompt))
        text = str(typer.prompt(prompt, default="", show_default=False, hide_input=question.secret, err=True))
        if not text.strip():
            return None
        try:
            return validate_answer(question.key, text, os.environ, Path.cwd())
        except MedmostError as error:
            print_error(error)


def _print_status(installation: Installation, status: RegistrationStatus, json: bool) -> None:
    import msgspec

    from medmost.features.setup.registration.answers import is_answered

    if json:
        data: dict[str, Any] = msgspec.to_builtins(status)
        as_json({"ready": status.ready, **data})
        return
    for step in status.steps:
        mark, color = ("✓", "green") if step.done else ("✗", "red") if step.required else ("!", "yellow")
        print_wrapped(f"{mark} ", localized(Message.of(step)), prefix_style=color)
        if not step.done:
            print_wrapped("    ", localized(Message(step.todo_ru, step.todo_en)))
            keys = [
                key
                for key in step.questions
                if key not in step.todo_en and not is_answered(installation, key)
            ]
            if keys:
                print_wrapped("    ", localized(_(t"keys for --set: {', '.join(keys)}")))
    for message in status.warnings:
        out.print(message, style="bold red")
    if status.ready:
        ready = _("Both systems are configured")
        message = _("{ready}. Next: medmost check")
        if "remd" in installation.channels().values():
            message = _("{ready}. Next: medmost dictionaries load, then medmost check")
        out.print(message.format(ready=ready))
