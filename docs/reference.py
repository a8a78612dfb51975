"""Generate the reference tables from the code: commands, settings, errors, metrics, API and limits.

Names, types and defaults come from the program. Descriptions come from the commands' help and from the
catalogs in `src/medmost/i18n/reference/`.
"""

import inspect
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import groupby
from pathlib import Path
from types import SimpleNamespace
from typing import Any, get_args, get_origin

import msgspec
import typer
import yaml

from medmost.auth.roles import RIGHTS, Right
from medmost.cli.command_names import ALIASES, SECTIONS
from medmost.cli.help import HELP, translate_commands
from medmost.cli.main import app
from medmost.config.settings import Config, Recipient
from medmost.console.app import make_console
from medmost.domain.limits import LIMITS
from medmost.features.daily_work.tasks.causes import CAUSES
from medmost.features.rollout.mappings.tables import markdown, tables
from medmost.files.validation import unwrap_type
from medmost.i18n.names import Lang
from medmost.mapping import load_mappings
from medmost.metrics import Metrics
from medmost.web.ports import ConsolePorts

CATALOGS = Path("src/medmost/i18n/reference")
ROOT = Path(__file__).parent.parent
DERIVED_SETTINGS = {
    "folder",
    "references",
    "file_digests",
    "state.path",
    "deliver.batched_in_flight",
}
"""Fields that the loader computes. Users cannot set them."""
COMMON_OPTIONS = ("--config", "--json")
"""Options that almost all commands have. The page names the commands that do not."""
MIN_COMMANDS_PER_SHARED_OPTION = 3
"""An option is described once if this number of commands describe it in the same words."""
OWNER_COLUMN = 3
"""The index of the owner in a mapping table, after the field and its location in each system."""
HEADERS = {
    "options": {"en": ("Option", "Description"), "ru": ("Параметр", "Описание")},
    "settings": {"en": ("Setting", "Default", "Description"), "ru": ("Параметр", "По умолчанию", "Описание")},
    "errors": {"en": ("Code", "Meaning", "Action"), "ru": ("Код", "Описание", "Действия")},
    "metrics": {"en": ("Metric", "Type", "Labels", "Description"),
                "ru": ("Метрика", "Тип", "Метки", "Описание")},
    "routes": {"en": ("Route", "Work", "Reported after"), "ru": ("Маршрут", "Операции", "Порог")},
    "api": {"en": ("Request", "Description", "Permission"), "ru": ("Запрос", "Описание", "Право")},
    "limits": {"en": ("Input", "Limit", "If exceeded"), "ru": ("Данные", "Предел", "При превышении")},
    "rights": {"en": ("Permission", "Roles"), "ru": ("Право", "Роли")},
}  # fmt: skip
LABELS = {
    "required": {"en": "required", "ru": "обязателен"},
    "alias": {"en": "Alias", "ru": "Синоним"},
    "default": {"en": "Default", "ru": "По умолчанию"},
    "shared": {"en": "Common options", "ru": "Общие параметры"},
    "except": {
        "en": "All commands accept `{option}`, except {commands}.",
        "ru": "Параметр `{option}` принимают все команды, кроме {commands}.",
    },
    "same meaning": {
        "en": "The following options have the same meaning in each command that lists them, unless the "
        "command describes them differently.",
        "ru": "Следующие параметры действуют одинаково во всех командах, в которых они указаны, если в "
        "описании команды не сказано иное.",
    },
    "shared format": {
        "en": "A format that both systems use follows the field's name. An authoritative system owns all "
        "fields of its data type.",
        "ru": "Формат, общий для обеих систем, указан после названия поля. Система-источник владеет всеми "
        "полями своего типа данных.",
    },
    "public": {"en": "no sign-in", "ru": "без входа"},
}


@cache
def catalog(name: str) -> dict[str, Any]:
    return yaml.load((ROOT / CATALOGS / f"{name}.yaml").read_text(encoding="utf-8"), yaml.CSafeLoader)


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    cells = ([re.sub(r"(?<!\\)\|", r"\\|", " ".join(cell.split())) for cell in row] for row in rows)
    lines = [f"| {' | '.join(row)} |" for row in (header, *cells)]
    return "\n".join([lines[0], "|---" * len(header) + "|", *lines[1:]])


def commands(lang: str) -> str:
    """Return the common options, and a section for each command with its help text, usage and options."""
    root = typer.main.get_command(app)
    translate_commands(root, lang)
    sections = {
        section.title: [entry for name in section.commands for entry in _walk(root.commands[name], name)]
        for section in SECTIONS
    }
    runnable = {
        name: command
        for entries in sections.values()
        for name, command in entries
        if not hasattr(command, "commands")
    }
    shared = _shared_options(runnable.values(), lang)
    parts = [f"## {LABELS['shared'][lang]}"]
    for option in COMMON_OPTIONS:
        without = [f"`{name}`" for name, entry in runnable.items() if option not in map(_name, entry.params)]
        parts.append(LABELS["except"][lang].format(option=option, commands=", ".join(without)))
    parts.append(LABELS["same meaning"][lang])
    parts.append(table(HEADERS["options"][lang], [(f"`{name}`", shared[name]) for name in sorted(shared)]))
    for title, entries in sections.items():
        parts.append(f"## {HELP.gettext(title).text(lang)}")
        for name, command in entries:
            parts += _command(command, name, shared, lang)
    return "\n\n".join(parts)


def _walk(command: Any, name: str) -> Iterator[tuple[str, Any]]:
    """Yield a visible command or group and all its subcommands, each with its full name."""
    if not command.hidden:
        yield name, command
        for child in sorted(getattr(command, "commands", ())):
            yield from _walk(command.commands[child], f"{name} {child}")


def _shared_options(runnable: Iterable[Any], lang: str) -> dict[str, str]:
    """Return the most frequent description of each option that several commands share."""
    counts = Counter(
        (_name(parameter), _parameter_help(parameter, lang))
        for command in runnable
        for parameter in _own_parameters(command)
        if parameter.help and parameter.param_type_name == "option"
    )
    shared: dict[str, str] = {}
    for (name, description), count in counts.most_common():
        if count >= MIN_COMMANDS_PER_SHARED_OPTION:
            shared.setdefault(name, description)
    return shared


def _command(command: Any, name: str, shared: dict[str, str], lang: str) -> Iterator[str]:
    yield f"{'#' * (len(name.split()) + 2)} medmost {name}"
    if description := inspect.cleandoc(command.help or "").replace("\b", "").strip():
        yield "\n\n".join(" ".join(part.split()) for part in description.split("\n\n"))
    if aliases := ALIASES.get(name):
        yield f"{LABELS['alias'][lang]}: {', '.join(f'`{alias}`' for alias in aliases)}."
    parameters = _own_parameters(command)
    if usage := [_usage(item) if item.required else f"[{_usage(item)}]" for item in parameters]:
        yield f"```text\nmedmost {name} {' '.join(usage)}\n```"
    descriptions = {_name(item): _parameter_help(item, lang) for item in parameters if item.help}
    if lines := [f"- `{key}`: {text}" for key, text in descriptions.items() if shared.get(key) != text]:
        yield "\n".join(lines)


def _own_parameters(command: Any) -> list[Any]:
    visible = [parameter for parameter in command.params if not getattr(parameter, "hidden", False)]
    return [parameter for parameter in visible if _name(parameter) not in COMMON_OPTIONS]


def _name(parameter: Any) -> str:
    return _usage(parameter).split()[0]


def _usage(parameter: Any) -> str:
    placeholder = (parameter.metavar or parameter.name).strip("_.").upper()
    if parameter.param_type_name == "argument":
        return placeholder + ("…" if parameter.nargs == -1 and "…" not in placeholder else "")
    flag = max(parameter.opts, key=len)
    return flag if parameter.is_flag else f"{flag} {placeholder}"


def _parameter_help(parameter: Any, lang: str) -> str:
    default = parameter.default
    if isinstance(default, str | int | float) and default:
        return f"{parameter.help.rstrip('.')}. {LABELS['default'][lang]}: `{default}`"
    return str(parameter.help)


def _settings(struct: Any, prefix: str) -> Iterator[tuple[str, Any]]:
    for field in msgspec.structs.fields(struct):
        name = f"{prefix}{field.encode_name}"
        inner = unwrap_type(field.type)
        if name in DERIVED_SETTINGS:
            continue
        if get_origin(inner) is tuple and get_args(inner)[0] is Recipient:
            yield from _settings(Recipient, f"{name}.")
        elif isinstance(inner, type) and issubclass(inner, msgspec.Struct):
            yield from _settings(inner, f"{name}.")
        else:
            yield name, field


@cache
def setting_fields() -> dict[str, Any]:
    """Return the field of every setting by name. `systems.*.NAME` replaces a setting of both systems."""
    fields = {}
    for name, field in _settings(Config, ""):
        shared = re.sub(r"^systems\.(gosuslugi|emias)\.", "systems.*.", name)
        fields[shared if shared in catalog("settings") else name] = field
    return fields


def settings(lang: str) -> str:
    """Return a table of settings for each section of the configuration files."""
    sections: dict[str, list[tuple[str, str, str]]] = {}
    for name, field in setting_fields().items():
        entry = catalog("settings").get(name, {})
        default = entry.get("default", {}).get(lang) or _default(field, lang)
        row = (f"`{name}`", default, entry.get(lang, ""))
        sections.setdefault(name.rpartition(".")[0] or name, []).append(row)
    ordered = sorted(sections, key=lambda section: (section.startswith("systems."), section))
    return "\n\n".join(
        f"### `{name}`\n\n{table(HEADERS['settings'][lang], sections[name])}" for name in ordered
    )


def _default(field: Any, lang: str) -> str:
    if field.required:
        return LABELS["required"][lang]
    value = field.default
    if isinstance(value, bool | tuple) and value != ():
        return f"`{json.dumps(value, ensure_ascii=False)}`"
    return f"`{value}`" if isinstance(value, str | int | float) and value != "" else "—"


def errors(lang: str) -> str:
    """Return a table of error codes for each group in the catalog."""
    parts = []
    for group in catalog("errors").values():
        rows = [(f"`{code}`", *texts[lang]) for code, texts in group["codes"].items()]
        parts.append(f"## {group['title'][lang]}\n\n{table(HEADERS['errors'][lang], rows)}")
    return "\n\n".join(parts)


@cache
def metric_families() -> dict[str, tuple[str, Sequence[str], str]]:
    """Return the type, labels and English description of each metric, by name."""
    families = {}
    for collector in Metrics(()).registry._collector_to_names:  # the client has no public list of labels
        for family in collector.collect():
            name = f"{family.name}_total" if family.type == "counter" else family.name
            families[name] = (family.type, getattr(collector, "_labelnames", ()), family.documentation)
    return dict(sorted(families.items()))


def metrics(lang: str) -> str:
    translations = catalog("metrics") if lang == "ru" else {}
    rows = [
        (f"`{name}`", kind, ", ".join(f"`{label}`" for label in labels) or "—", translations.get(name, text))
        for name, (kind, labels, text) in metric_families().items()
    ]
    return f"{table(HEADERS['metrics'][lang], rows)}\n\n{routes(lang)}"


def routes(lang: str) -> str:
    """Return the sections about alerts, routes and their incidents."""
    texts = catalog("routes")
    rows = ((names, *cells[lang]) for names, cells in texts["routes"].items())
    return str(texts[lang]).strip().format(routes=table(HEADERS["routes"][lang], rows))


@cache
def endpoints() -> dict[str, dict[str, Any]]:
    """Return the OpenAPI operation of each endpoint, with its required permission."""
    auth: Any = SimpleNamespace(passkeys=SimpleNamespace(is_supported=False), secure=False)
    unused: Any = None  # the application is inspected, not served
    console = make_console(
        ConsolePorts(
            status=unused,
            receive_webhook=unused,
            metrics=unused,
            ready=unused,
            attention=unused,
            run=unused,
            auth=auth,
        )
    )
    schema = console.openapi_schema.to_schema()
    found = {}
    for route in console.routes:
        for method, (handler, _) in getattr(route, "route_handler_map", {}).items():
            if operation := schema["paths"].get(route.path_format, {}).get(method.lower()):
                name = f"{method} {route.path_format.replace('_}', '}')}"
                found[name] = operation | {"right": handler.opt.get("right")}
    return found


def api(lang: str) -> str:
    """Return the roles that have each permission, and a table of endpoints for each OpenAPI tag."""

    def tag(name: str) -> str:
        return str(endpoints()[name].get("tags", ["other"])[0])

    def row(name: str) -> tuple[str, ...]:
        operation = endpoints()[name]
        summary = (operation.get("description") or operation["summary"]).partition("\n\n")[0]
        return (
            f"`{name}`",
            catalog("api").get(name, summary) if lang == "ru" else summary,
            LABELS["public"][lang] if operation["right"] in (None, Right.OPEN) else f"`{operation['right']}`",
        )

    ordered = sorted(endpoints(), key=lambda name: (tag(name), name.split()[::-1]))
    holders = [
        (f"`{right}`", ", ".join(f"`{role}`" for role, rights in RIGHTS.items() if right in rights))
        for right in Right
        if right is not Right.OPEN
    ]
    groups = (
        f"### `{title}`\n\n{table(HEADERS['api'][lang], map(row, names))}"
        for title, names in groupby(ordered, tag)
    )
    return "\n\n".join([table(HEADERS["rights"][lang], holders), *groups])


def mapping(lang: str) -> str:
    """Return the page of `medmost mapping docs`, without the formats and owners that its tables repeat."""
    mappings = load_mappings()
    introduction = markdown({}, lang)
    parts = [f"{introduction}\n{LABELS['shared format'][lang]}"]
    for kind in tables(mappings, lang):
        header = list(kind.columns)
        rows = [[*_with_shared_format(*row[:OWNER_COLUMN]), *row[OWNER_COLUMN:]] for row in kind.rows]
        owners = {row[OWNER_COLUMN] for row in rows} - {""}
        if mappings[kind.kind].rule.source is not None and len(owners) == 1:
            for row in (header, *rows):
                del row[OWNER_COLUMN]
        parts += [f"## {kind.title} · `{kind.kind}`", kind.facts, table(header, rows)]
    return "\n\n".join(parts) + "\n"


def _with_shared_format(field: str, *locations: str) -> list[str]:
    """Return the cells of a field and its two locations, with the locations' shared details in the first."""
    first, second = (location.split("; ") for location in locations)
    shared = [detail for detail in first[1:] if detail in second[1:]]
    remaining = ([detail for detail in details if detail not in shared] for details in (first, second))
    return ["; ".join(details) for details in ([field, *shared], *remaining)]


def limits(lang: str) -> str:
    index = ("ru", "en").index(lang)
    rows = [(limit.subject[index], limit.amount(lang), limit.effect[index]) for limit in LIMITS]
    return table(HEADERS["limits"][lang], rows)


def catalog_problems() -> Iterator[str]:
    """Yield an instruction for each description that is missing from a catalog or no longer needed."""
    for name, known, form in (
        ("settings", setting_fields(), "with `en` and `ru` descriptions"),
        ("metrics", metric_families(), "with a Russian description"),
        ("api", endpoints(), "with a Russian description"),
    ):
        path = CATALOGS / f"{name}.yaml"
        yield from (f"Add `{key}` to {path}, {form}." for key in known if key not in catalog(name))
        yield from (f"Remove `{key}` from {path}." for key in catalog(name) if key not in known)


def causes(lang: Lang) -> str:
    """Return the causes of tasks that have an error code or a command, with the next step of each."""
    header = ("Cause", "Code", "What to do", "Command")
    return table(
        ("Причина", "Код", "Что делать", "Команда") if lang == "ru" else header,
        (
            (
                cause.label.text(lang),
                f"`{cause.code}`" if cause.code else "",
                cause.advice.text(lang),
                f"`medmost {cause.command}`" if cause.command else "",
            )
            for cause in CAUSES.values()
            if cause.code or cause.command
        ),
    )


TABLES = {
    "commands": commands,
    "configuration": settings,
    "errors": errors,
    "metrics": metrics,
    "api": api,
    "limits": limits,
    "troubleshooting": causes,
}
"""The function that generates the marked part of each page, by page name."""
