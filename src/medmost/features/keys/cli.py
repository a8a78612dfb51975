"""`medmost key …`: the key that the state lies under."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from medmost.features.keys.schemas import MakePeopleKeys, RotateKey
from medmost.terminal.execute import ask
from medmost.terminal.options import Config, Json
from medmost.terminal.output import tell

app = typer.Typer()


@app.command("rotate")
def rotate(
    to: Annotated[
        str | None,
        typer.Option(
            "--to",
            metavar="REF",
            help="новый ключ: file:…, env:…, command:…, vault:… или pkcs11:…; без неё файл заменяется",
        ),
    ] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Сменить ключ, не останавливая работу. Если прервать, повторный вызов продолжит."""
    ask(config, RotateKey(to=to), json, show)


@app.command("people")
def people(config: Config = None, json: Json = False) -> None:
    """Создать файл ключей пациентов для базы PostgreSQL; остальные процессы должны стоять."""
    ask(config, MakePeopleKeys(), json, show_people)


def show_people(answer: dict[str, Any]) -> None:
    if answer["file"]:
        tell(f"Ключи пациентов: {answer['file']}", f"the patients' keys: {answer['file']}")
    else:
        tell("Файл не создан: в папку нельзя писать", "no file was made: the folder takes none")


def show(rotated: dict[str, Any]) -> None:
    if not rotated["done"]:
        tell("Ключ тем временем сменил кто-то другой", "somebody else has changed the key meanwhile")
        return
    number = rotated["bodies"]
    tell(f"Ключ сменён, перешифровано записей: {number}", f"the key is changed, {number} bodies sealed anew")
    if rotated["set"]:
        line = f'state.key = "{rotated["set"]}"'
        ru = f"Впишите в medmost.toml {line} и перезапустите medmost; до этого подходит и прежний ключ"
        en = f"now set {line} in medmost.toml and restart medmost; until then the former key fits, too"
        tell(ru, en)
    if rotated["former_key"]:
        former = rotated["former_key"]
        ru = (
            f"Прежний ключ: {former}. Он открывает копии базы, сделанные до сих пор: "
            "храните его с ними или уничтожьте"
        )
        en = (
            f"the former key: {former}. It opens the copies of the state made so far: "
            "keep it with them or destroy it"
        )
        tell(ru, en)
