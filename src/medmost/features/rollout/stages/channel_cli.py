"""The `medmost channel` command, which prepares a kind for a different channel to Gosuslugi."""

import typer

from medmost.features.rollout.stages.schemas import ResetChannel
from medmost.terminal.execute import run_and_confirm
from medmost.terminal.options import Config, Json, KindArgument

app = typer.Typer()


@app.command("forget")
def channel_forget(kind: KindArgument, config: Config = None, json: Json = False) -> None:
    """Remove a stopped data type's pairings with Gosuslugi records, so that it can use another channel."""
    run_and_confirm(config, ResetChannel(kind=kind), json)
