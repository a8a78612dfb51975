"""Normalization of the command line before Typer parses it."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from medmost.cli.command_names import aliases_in

GLOBAL_OPTIONS: Final = ("--config", "--lang")
HELP_OPTIONS: Final = ("-h", "--help")


@dataclass
class CommandLine:
    """A command line with its aliases resolved and its global options separated from the other words."""

    command: Any
    """The innermost command or group that the line names."""
    global_options: dict[str, str] = field(default_factory=dict)
    """The last value of each global option, because wrapper scripts rely on overriding them."""
    words: list[str] = field(default_factory=list)
    has_help_option: bool = False
    repeated_option: str | None = None
    """An option that takes one value but was given several. Typer would silently use the last."""

    @property
    def args(self) -> list[str]:
        """The arguments for Typer, with the global options before the command."""
        return [*(f"{name}={value}" for name, value in self.global_options.items()), *self.words]

    @property
    def shows_help(self) -> bool:
        is_group = hasattr(self.command, "commands") and not self.command.invoke_without_command
        return self.has_help_option or is_group


def scan(root: Any, args: Sequence[str]) -> CommandLine:
    """Split the arguments of the `root` command. The value of an option is never taken for an option."""
    line = CommandLine(root)
    path: list[str] = []
    values: dict[str, str] = {}
    remaining = iter(args)
    for word in remaining:
        name, equals, value = word.partition("=")
        option = next(
            (param for param in line.command.params if name in param.opts and name[:1] == "-"), None
        )
        if word == "--":
            line.words += [word, *remaining]
        elif name in GLOBAL_OPTIONS or (option is not None and not option.is_flag):
            option_value = value if equals else next(remaining, None)
            if option_value is None:  # Typer reports the missing value
                line.words.append(word)
            elif option is None or name in GLOBAL_OPTIONS:
                line.global_options[name] = option_value
            else:
                line.words += [word] if equals else [word, option_value]
                if not option.multiple and values.setdefault(name, option_value) != option_value:
                    line.repeated_option = name
        elif (command := aliases_in(path).get(word, word)) in getattr(line.command, "commands", {}):
            line.command = line.command.commands[command]
            path.append(command)
            line.words.append(command)
        else:
            line.has_help_option |= word in HELP_OPTIONS
            line.words.append(word)
    return line
