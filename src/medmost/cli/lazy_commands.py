"""Lazy command loading. Only the invoked command is imported and built, which reduces startup time."""

import copy
import inspect
from collections.abc import Collection
from importlib import import_module
from typing import Any

import typer
from typer.main import get_command_name
from typer.models import CommandInfo, TyperInfo

from medmost.cli.command_names import aliases_in


class LazyGroup(typer.Typer):
    """A command group that imports the Typer `app` from `module` when its commands are first accessed."""

    def __init__(self, module: str, app: str = "app", *, help: str) -> None:  # noqa: A002  # Typer's parameter name
        super().__init__(no_args_is_help=True, help=help)
        self._target = module, app
        del self.registered_commands, self.registered_groups  # `__getattr__` loads them from the module

    def __getattr__(self, name: str) -> Any:
        if name not in ("registered_commands", "registered_groups"):
            raise AttributeError(name)
        module, app = self._target
        return getattr(getattr(import_module(module), app), name)


def prune_commands(app: typer.Typer, args: Collection[str]) -> typer.Typer:
    """Return a copy of `app` in which commands that are not in `args` are stubs with only their help text.

    This is safe because an invoked command always appears in the arguments under its full name or alias.
    """
    args = [*args, *(aliases_in([]).get(arg, arg) for arg in args)]
    pruned = copy.copy(app)
    pruned.registered_commands = [_command_or_stub(command, args) for command in app.registered_commands]
    pruned.registered_groups = [_group_or_stub(group, args) for group in app.registered_groups]
    return pruned


def _command_or_stub(command: CommandInfo, args: Collection[str]) -> CommandInfo:
    assert command.callback is not None
    name = command.name or get_command_name(command.callback.__name__)
    if name in args:
        return command
    stub = copy.copy(command)
    stub.name = name
    stub.help = command.help or inspect.getdoc(command.callback)
    stub.callback = _not_called
    return stub


def _group_or_stub(group: TyperInfo, args: Collection[str]) -> TyperInfo:
    if group.name in args or group.typer_instance is None:
        return group
    stub = copy.copy(group)
    stub.typer_instance = typer.Typer(help=group.typer_instance.info.help)
    return stub


def _not_called() -> None:
    """Do nothing. This is the callback of a stub command."""
