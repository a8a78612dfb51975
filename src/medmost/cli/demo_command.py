"""The `medmost demo` command. The demo itself is in `medmost_demo`, which imports the whole application."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal

import typer

from medmost.domain.errors import Fatal
from medmost.terminal.output import print_error


def demo(
    once: Annotated[
        bool, typer.Option("--once", help="синхронизировать один раз, вывести итоги и выйти")
    ] = False,
    channels: Annotated[
        bool, typer.Option("--channels", help="включить РЭМД, КУ ФЭР, ФЕРЗЛ и СМЭВ 3")
    ] = False,
    people: Annotated[
        int | None, typer.Option(help="число пациентов (по умолчанию 200, с --channels — 30)")
    ] = None,
    seed: Annotated[int, typer.Option(help="начальное значение генератора тестовых данных")] = 1,
    life: Annotated[float, typer.Option(help="число изменений в секунду в каждой системе")] = 1.0,
    folder: Annotated[Path, typer.Option(help="рабочий каталог; очищается при запуске")] = Path(".demo"),
    emias: Annotated[Literal["fhir-r4"] | None, typer.Option(help="заменить ЕМИАС сервером FHIR")] = None,
    emias_url: Annotated[
        str | None, typer.Option(help="адрес сервера FHIR (по умолчанию запускается HAPI FHIR)")
    ] = None,
    fhir_data: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="синхронизировать файлы FHIR Bundle и NDJSON из каталога и выйти"),
    ] = None,
) -> None:
    """Запустить демонстрацию: эмуляторы обеих систем, синхронизацию и веб-консоль.

    Порты задаёт переменная DEMO_PORTS (по умолчанию 8800,8801,8802). С --once код возврата 1, если системы
    не синхронизированы.
    """
    try:
        from medmost.cli.demo import main
    except ModuleNotFoundError as error:
        ru = f"В этой установке нет демонстрации (не найден модуль {error.name}). Установите полный пакет"
        en = f"this installation has no demo (module {error.name} not found). Install the full package"
        print_error(Fatal("MM-DEMO-STAND", ru, en))
        raise typer.Exit(2) from error
    values = {
        "people": people,
        "seed": seed,
        "life": life,
        "folder": folder,
        "emias": emias,
        "emias-url": emias_url,
        "fhir-data": fhir_data,
    }
    flags = [flag for flag, enabled in (("--once", once), ("--channels", channels)) if enabled]
    main([*flags, *(f"--{name}={value}" for name, value in values.items() if value is not None)])
