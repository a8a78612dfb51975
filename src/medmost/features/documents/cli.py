"""`medmost documents …`: signed documents of results and vaccinations."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Annotated, Any

import typer

from medmost.features.documents.schemas import CheckDocuments, ListDocuments, ShowDocument, SignDocument
from medmost.features.pairs.schemas import FindPairs
from medmost.terminal.execute import act, ask, finish, perform
from medmost.terminal.formatting import at, in_words, table
from medmost.terminal.options import Clinic, Config, Json, Kind, Since, Until, days
from medmost.terminal.output import err, lang, out, say, tell

app = typer.Typer()


@app.command("list")
def list_(
    config: Config = None,
    state: Annotated[str, typer.Option(help="unsigned, signed, sent, registered, refused")] = "unsigned",
    kind: Kind = None,
    clinic: Clinic = None,
    doctor: Annotated[str | None, typer.Option(help="только этого врача: СНИЛС или фамилия")] = None,
    patient: Annotated[
        str | None, typer.Option(help="только этого пациента: номер полиса, СНИЛС или записи")
    ] = None,
    since: Since = None,
    until: Until = None,
    limit: Annotated[int, typer.Option(help="не больше стольких")] = 200,
    json: Json = False,
) -> None:
    """Что ждёт подписи врача, по порядку. Код 1, если есть."""
    chosen = ListDocuments(
        state=state, limit=limit, kind=kind, clinic=clinic, doctor=doctor, **days(since, until)
    )
    if patient:
        records = perform(config, FindPairs(patient))[1]
        chosen.patient = records[0]["pair"] if records else 0
    ask(config, chosen, json, show)


@app.command("check")
def check(
    kind: Annotated[str | None, typer.Argument(metavar="KIND", help="тип данных; без него все")] = None,
    config: Config = None,
    limit: Annotated[int, typer.Option(help="сколько последних записей типа данных")] = 1000,
    json: Json = False,
) -> None:
    """Чего не хватает записям для документов. Ничего не сохраняется и не отправляется. Код 1, если есть."""
    ask(config, CheckDocuments(kind=kind, limit=limit), json, show_lacks)


@app.command("show")
def show_(
    what: Annotated[
        str, typer.Argument(metavar="ID", help="номер документа — или тип данных, если дальше ключ")
    ],
    key: Annotated[str | None, typer.Argument(help="части ключа записи через |")] = None,
    config: Config = None,
    file: Annotated[Path | None, typer.Option("--file", help="записать файл документа сюда")] = None,
    json: Json = False,
) -> None:
    """Файл документа, или каким он был бы у записи: ничего не отправляется. 1 — записи чего-то не хватает."""
    if key is None and not what.isdecimal():
        raise typer.BadParameter(
            say("нужен номер документа либо ТИП и КЛЮЧ", "an ID, or KIND and KEY, are needed")
        )
    request = ShowDocument(id=int(what)) if key is None else ShowDocument(kind=what, key=key)
    code, answer = perform(config, request)
    if json:
        finish((code, answer), json)
    for lack in answer["lacks"]:
        err.print(lack["why"][lang()], style="red")
    if not answer["lacks"]:
        _write(answer["file"].encode(), file)
    raise typer.Exit(code)


def _write(content: bytes, file: Path | None) -> None:
    """The signature is over these very bytes: nothing is added to them."""
    if file is None:
        sys.stdout.buffer.write(content)
        return
    file.touch(mode=0o600)
    file.write_bytes(content)
    out.print(str(file))


@app.command("sign")
def sign(
    id_: Annotated[int, typer.Argument(metavar="ID")],
    file: Annotated[Path, typer.Argument(help="отсоединённая подпись врача (.sig, .p7s)")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Принести подпись врача. Подпись организации medmost поставит сам."""
    act(config, SignDocument(id=id_, signature=file.read_bytes()), json)


def show(answer: dict[str, Any]) -> None:
    for stop in answer["stopped"]:
        since = at(stop["since"])
        what = say("РЭМД не принимает документы организации", "РЭМД takes no documents of the organisation")
        out.print(f"{what} {stop['organization']}: {stop['code']} ({since})", style="red")
    if withheld := answer["withheld"]:
        out.print(say(f"Согласие отозвано, файлы не выдаются: {withheld}",
                      f"Consent withdrawn, files given to nobody: {withheld}"))  # fmt: skip
    if not answer["rows"]:
        tell("Таких документов нет", "there are no such documents")
        return
    numbered = any(row["emdr_id"] for row in answer["rows"])
    titles = say("Документ|Запись|Врач|Составлен", "Document|Record|Doctor|Made").split("|")
    listed = table("ID", *titles, *(["РЭМД"] if numbered else []))
    for row in answer["rows"]:
        name = f"{row['edition_name'][lang()]} ({row['edition']})"
        number = [row["emdr_id"]] if numbered else []
        listed.add_row(str(row["id"]), name, row["key"], row["doctor"], at(row["made_at"]), *number)
    out.print(listed)


def show_lacks(answer: dict[str, Any]) -> None:
    whole, lacking = answer["whole"], answer["lacking"]
    tell(
        f"Документы готовы у {whole} записей, не хватает данных у {lacking}",
        f"{whole} records can become documents, {lacking} lack something",
    )
    listed = table(*say("Записей|Тип данных|Чего нет", "Records|Data type|What is lacking").split("|"))
    for row in answer["lacks"]:
        listed.add_row(str(row["records"]), in_words(row["kind"]), row["why"][lang()])
    if answer["lacks"]:
        out.print(listed)
