"""The `medmost channel` command, which prepares a kind for a different channel to Gosuslugi."""

from __future__ import annotations

import typer

from medmost.features.stages.schemas import ForgetChannel
from medmost.terminal.execute import act
from medmost.terminal.options import Config, Json

app = typer.Typer()


@app.command("forget")
def channel_forget(kind: str, config: Config = None, json: Json = False) -> None:
    """Забыть, что записи остановленного типа данных были на Госуслугах:
    после этого у него может быть другой канал.
    """
    act(config, ForgetChannel(kind=kind), json)
