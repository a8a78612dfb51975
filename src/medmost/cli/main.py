"""The `medmost` command and its command groups.

Exit codes: 0 for success or if the systems are in sync, 1 if a problem was found, 2 for invalid usage.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Annotated, Final

import typer

from medmost import __version__
from medmost.cli.lazy_commands import LazyGroup, prune_commands
from medmost.cli.usage import Commands, run_commands
from medmost.domain.errors import MedmostError
from medmost.features.acceptance.cli import accept
from medmost.features.access.cli import access
from medmost.features.checks.cli import check
from medmost.features.conflicts.cli import conflicts_app
from medmost.features.dead_letters.cli import dead_app
from medmost.features.erasure.cli import erase
from medmost.features.pairs.cli import pairs_app
from medmost.features.runs.migration.cli import audit, migrate
from medmost.features.stages.schemas import SetPause
from medmost.features.state.cli import print_restored
from medmost.features.state.schemas import Backup
from medmost.features.status.cli import (
    print_shift,
    print_status,
    print_status_plain,
    print_synced,
    print_synced_plain,
)
from medmost.features.status.schemas import ShowShift, ShowStatus, SyncNow
from medmost.terminal.config import load_command_config
from medmost.terminal.execute import act, ask
from medmost.terminal.options import Config, Json, Kind
from medmost.terminal.output import as_json, out, print_error, print_localized

app = typer.Typer(
    cls=Commands,
    add_completion=False,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    help="Держит Госуслуги и ЕМИАС в согласии.",
)


config_app = typer.Typer(no_args_is_help=True, help="Настройки")


GROUPS: Final[dict[str, typer.Typer]] = {
    "pairs": pairs_app,
    "conflicts": conflicts_app,
    "link": LazyGroup("medmost.features.links.cli", help="Подключения учётных записей к полисам"),
    "stage": LazyGroup("medmost.features.stages.cli", help="Этапы типов данных"),
    "channel": LazyGroup("medmost.features.stages.channel_cli", help="Каналы типов данных к Госуслугам"),
    "system": LazyGroup("medmost.features.acceptance.system_cli", help="Системы, описанные файлом"),
    "config": config_app,
    "journal": LazyGroup("medmost.features.journal.cli", help="Журнал"),
    "dead": dead_app,
    "mapping": LazyGroup("medmost.features.mappings.cli", help="Таблицы полей"),
    "dictionaries": LazyGroup(
        "medmost.features.documents.dictionaries.cli", help="Официальные справочники (НСИ) для документов"
    ),
    "documents": LazyGroup("medmost.features.documents.cli", help="Документы для РЭМД и их подписи"),
    "brakes": LazyGroup(
        "medmost.features.brakes.cli", help="Защитные остановки: что стоит, пока не посмотрит человек"
    ),
    "user": LazyGroup("medmost.features.users.cli", help="Пользователи пульта"),
    "notify": LazyGroup(
        "medmost.features.notifications.cli",
        help="Уведомления: проверка, открытые происшествия, подтверждение",
    ),
    "state": LazyGroup("medmost.features.state.cli", help="База состояния целиком"),
    "runs": LazyGroup("medmost.features.runs.cli", help="Сверки, планы и миграции: ход и итоги"),
    "gate": LazyGroup(
        "medmost.features.stages.cli",
        "gate_app",
        help="Условия перехода: что тип данных должен показать, прежде чем medmost станет писать",
    ),
    "entries": LazyGroup(
        "medmost.features.double_entry.cli", help="Двойной ввод: сравнения, ответы на них, цифры"
    ),
    "key": LazyGroup("medmost.features.keys.cli", help="Ключ, которым зашифровано состояние"),
}


for name, group in GROUPS.items():
    app.add_typer(group, name=name)


@app.callback()
def options(
    language: Annotated[str, typer.Option("--lang", help="ru или en", envvar="MEDMOST_LANG")] = "ru",
) -> None:
    os.environ["MEDMOST_LANG"] = language


@app.command()
def version() -> None:
    """Версия программы."""
    out.print(__version__)


@app.command()
def init(
    folder: Path,
    emias: Annotated[
        str, typer.Option("--emias", help="что стоит на месте ЕМИАС, например fhir-r4")
    ] = "emias",
) -> None:
    """Новая папка настроек: всё на этапе observe, ключ, образцы."""
    from medmost.config import write_defaults

    try:
        write_defaults(folder, emias)
    except MedmostError as error:
        print_error(error)
        raise typer.Exit(2) from error
    print_localized(
        f"Готово: {folder.resolve()}. Дальше: medmost access проведёт по регистрации",
        f"Done: {folder.resolve()}. Next, medmost access guides you through registration",
    )


app.command("access")(access)


@app.command("run")
def run_(config: Config = None) -> None:
    """Всё в одном процессе: опрос, доставка, вебхуки, уведомления, пульт."""
    import asyncio

    from medmost.logging import configure
    from medmost.server.run import run

    configure(json=not sys.stderr.isatty())
    asyncio.run(run(load_command_config(config)))


@app.command()
def worker(
    roles: Annotated[str, typer.Option("--roles", help="через запятую, например poll,relay,deliver")],
    config: Config = None,
) -> None:
    """Один процесс из нескольких, с названными ролями; только с PostgreSQL."""
    import asyncio

    from medmost.logging import configure
    from medmost.server.worker import work
    from medmost.sync.engine.roles import parse

    configure(json=not sys.stderr.isatty())
    asyncio.run(work(load_command_config(config), parse(roles)))


app.command("check")(check)


app.command("accept")(accept)


@app.command()
def sync(config: Config = None, kind: Kind = None, json: Json = False) -> None:
    """Опросить обе стороны сейчас и доставить всё, что отстало."""
    ask(config, SyncNow(kind=kind), json, print_synced_plain, at_terminal=print_synced)


@app.command()
def status(config: Config = None, json: Json = False) -> None:
    """Состояние обеих систем и каждого типа данных."""
    ask(config, ShowStatus(), json, print_status_plain, at_terminal=print_status)


@app.command()
def shift(
    config: Config = None,
    hours: Annotated[float, typer.Option(min=0.1, max=744, help="за сколько последних часов")] = 12.0,
    json: Json = False,
) -> None:
    """С прошлой смены: сбои с их длительностью, остановки, отказы и что сделали люди."""
    ask(config, ShowShift(hours=hours), json, print_shift)


app.command("migrate")(migrate)


app.command("audit")(audit)


@app.command()
def pause(
    what: Annotated[str | None, typer.Argument()] = None,
    config: Config = None,
    reason: Annotated[str, typer.Option("--reason", help="почему: видно в пульте и в журнале")] = "",
    minutes: Annotated[
        int | None, typer.Option("--minutes", min=1, help="на сколько минут; иначе до resume")
    ] = None,
    json: Json = False,
) -> None:
    """Ничего не отправлять: один тип данных, в одну систему (gosuslugi, emias) или совсем;
    опрос идёт дальше.
    """
    act(config, SetPause(kind=what, paused=True, reason=reason, minutes=minutes), json)


@app.command()
def resume(
    what: Annotated[str | None, typer.Argument()] = None, config: Config = None, json: Json = False
) -> None:
    """Снова отправлять."""
    act(config, SetPause(kind=what, paused=False), json)


@config_app.command("show")
def config_show(config: Config = None) -> None:
    """Настройки, как они поняты; секреты скрыты."""
    from medmost.config import describe

    try:
        as_json(describe(load_command_config(config)))
    except MedmostError as error:
        print_error(error)
        raise typer.Exit(2) from error


app.command("erase")(erase)


@app.command()
def backup(file: Path, config: Config = None, json: Json = False) -> None:
    """Согласованная копия базы состояния, без остановки."""
    act(config, Backup(file=str(file.resolve())), json)


@app.command()
def restore(file: Path, config: Config = None) -> None:
    """Вернуть базу состояния из копии; прежняя остаётся рядом."""
    from medmost.features.state.restore import restore_state

    restored = restore_state(load_command_config(config), file)
    print_restored(restored)


def main() -> None:
    """Run the command specified by `sys.argv` and exit."""
    sys.exit(run_commands(prune_commands(app, sys.argv[1:])))


if __name__ == "__main__":
    main()
