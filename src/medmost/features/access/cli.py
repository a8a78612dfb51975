"""`medmost access`: shows where the registration stands, asks for what is missing, registers at a stand."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.text import Text

from medmost.domain.errors import Fatal, MedmostError
from medmost.i18n.system_titles import titled
from medmost.terminal.config import config_folder
from medmost.terminal.options import Config, Json
from medmost.terminal.output import as_json, complain, err, out, say, tell

if TYPE_CHECKING:
    from medmost.features.access.config_editor import Installation
    from medmost.features.access.questions import Question
    from medmost.features.access.service import Standing


def access(
    config: Config = None,
    answers: Annotated[Path | None, typer.Option("--answers", help="файл TOML с ответами")] = None,
    set_: Annotated[list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="один ответ")] = None,
    register: Annotated[bool, typer.Option("--register", help="зарегистрировать вызовами стенда")] = False,
    json: Json = False,
) -> None:
    """Провести по регистрации: ключ и запрос на сертификат, ключи API, секреты, адреса;
    показать, чего не хватает.
    """
    import asyncio

    from medmost.config.system_files import systems_in, use_titles
    from medmost.features.access.config_editor import Installation
    from medmost.features.access.service import fill

    place = Installation(config_folder(config))
    use_titles(systems_in(place.folder))
    given = _given(answers, set_ or [])
    standing = fill(place, given)
    if register:
        # it brings a whole HTTP client
        from medmost.features.access.registration import register as register_at_both

        asyncio.run(register_at_both(place, given))
        standing = fill(place, {})
    elif not given and not json and sys.stdin.isatty():
        standing = _ask(place, standing)
    _show(standing, json)
    raise typer.Exit(0 if standing.ready else 1)


def _given(answers: Path | None, pieces: list[str]) -> dict[str, str]:
    """Answers of the file, then those of the command line over them, each checked."""
    from medmost.features.access.questions import checked, read_answers

    raw = read_answers(answers) if answers is not None else {}
    beside = answers.parent if answers is not None else Path.cwd()
    given = {key: checked(key, value, os.environ, beside) for key, value in raw.items() if value}
    for piece in pieces:
        key, sign, value = piece.partition("=")
        if not sign:
            raise Fatal("MM-ACC-ANSWER", f"--set {key}: нужно КЛЮЧ=ЗНАЧЕНИЕ", f"--set {key}: give KEY=VALUE")
        given[key] = checked(key, value, os.environ, Path.cwd())
    return given


def _ask(place: Installation, standing: Standing) -> Standing:
    """Asks a person for everything that is missing; an empty answer leaves it for later."""
    from medmost.features.access.questions import BY_KEY
    from medmost.features.access.service import fill

    err.print(say("Пустой ответ — вписать потом.", "An empty answer leaves it for later."))
    keys = [key for step in standing.steps if not step.done for key in step.asks]
    for key in keys:
        value = _answer(BY_KEY[key])
        if value is None:
            continue
        try:
            standing = fill(place, {key: value})
        except MedmostError as error:
            complain(error)
    return standing


def _answer(question: Question) -> str | None:
    from medmost.features.access.questions import checked

    while True:
        words = titled(say(question.ru, question.en))
        answer = str(
            typer.prompt(words, default="", show_default=False, hide_input=question.secret, err=True)
        )
        if not answer.strip():
            return None
        try:
            return checked(question.key, answer, os.environ, Path.cwd())
        except MedmostError as error:
            complain(error)


def _show(standing: Standing, json: bool) -> None:
    import msgspec

    if json:
        shown: dict[str, Any] = msgspec.to_builtins(standing)
        as_json({"ready": standing.ready, **shown})
        return
    for step in standing.steps:
        mark = ("✓", "green") if step.done else ("✗", "red") if step.required else ("!", "yellow")
        out.print(Text.assemble(mark, f" {say(step.ru, step.en)}"))
        if not step.done:
            out.print(f"    {say(step.todo_ru, step.todo_en)}")
    for ru, en in standing.warnings:
        tell(ru, en, style="bold red")
    if standing.ready:
        ready = ("Для связи с системами всё есть", "Everything is there to reach both systems")
        tell(f"{ready[0]}. Дальше: medmost check", f"{ready[1]}. Next: medmost check")
