"""Lookup and validation of the system definitions and kind mappings that a configuration uses."""

import os
from collections.abc import Iterator, Mapping
from functools import reduce
from pathlib import Path

import msgspec

from medmost.config.settings import Config
from medmost.domain.errors import Fatal
from medmost.domain.record import POLICY, Side
from medmost.files.access import parse_toml, read_limited_text
from medmost.files.validation import combine_errors
from medmost.i18n.system_titles import set_system_titles
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import DataClass
from medmost.mapping.load import KindFolders
from medmost.mapping.overlay import ONLY_REMARKS
from medmost.mapping.restrictions import CONNECTOR_LABEL
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.definition.load import SHIPPED, find_system, shipped
from medmost.systems.adapter.record import ADDED, metadata_paths
from medmost.systems.adapter.templates import names_in
from medmost.systems.channels import EXCHANGE, ON_REQUEST_CHANNELS, SINGLE_WRITER_CHANNELS
from medmost.systems.settings import Channel
from medmost.translation import Message
from medmost.translation import gettext as _

_CONNECTOR_PATHS = (ONLY_REMARKS, CONNECTOR_LABEL, f"{ADDED}.closed", f"{ADDED}.codings")


def systems_of(config: Config) -> dict[Side, SystemFile]:
    """Return the definition of the system on each side.

    Raises:
        Fatal MM-SYSTEM-…: A definition is invalid.
    """
    settings_by_side = {Side.GOSUSLUGI: config.systems.gosuslugi, Side.EMIAS: config.systems.emias}
    return {
        side: find_system(settings.system or side.value, config.folder / "systems")
        for side, settings in settings_by_side.items()
    }


def systems_in(folder: Path) -> dict[Side, SystemFile]:
    """Return the system definitions for a directory whose configuration may be incomplete.

    This allows mappings to be validated without a valid configuration.
    """
    return {side: find_system(name, folder / "systems") for side, name in system_names_in(folder).items()}


def system_names_in(folder: Path) -> dict[Side, str]:
    """Return the name of the system file that each side uses."""
    try:
        tables = parse_toml(read_limited_text(folder / "systems.toml"))
    except OSError, ValueError:
        tables = {}
    names = {}
    for side in Side:
        table = tables.get(side.value)
        name = os.environ.get(f"MEDMOST_SYSTEMS__{side.name}__SYSTEM") or (
            table.get("system") if isinstance(table, dict) else None
        )
        names[side] = name if isinstance(name, str) and name else side.value
    return names


def use_titles(systems: Mapping[Side, SystemFile]) -> None:
    """Use the titles from these system definitions in all further output of this process."""
    set_system_titles({side: Message.of(system.title) for side, system in systems.items()})


def use_configured_titles(config: Config) -> None:
    """Set the system titles for a command that needs nothing else from the definitions.

    No file is read if both systems are the built-in ones.
    """
    has_custom = any(settings.system for settings in (config.systems.gosuslugi, config.systems.emias))
    use_titles(systems_of(config) if has_custom or (config.folder / "systems").is_dir() else {})


def kind_folders(folder: Path, systems: Mapping[Side, SystemFile]) -> KindFolders:
    """Return the directories that contain kind mappings.

    For each system, the built-in `systems/NAME/kinds` comes before the one in the configuration directory.
    """
    directories = [
        root / system.system / "kinds"
        for system in systems.values()
        for root in (SHIPPED, folder / "systems")
    ]
    supported = [
        frozenset(system.collections) for system in systems.values() if system.collections is not None
    ]
    custom = folder / "kinds"
    return KindFolders(
        own=custom if custom.is_dir() else None,
        of_systems=tuple(directory for directory in directories if directory.is_dir()),
        supported=reduce(frozenset.__and__, supported) if supported else None,
        metadata_paths={
            side: metadata_paths(system.record)
            for side, system in systems.items()
            if system.record != shipped(side.value).record
        },
        read_only=tuple(side for side, system in systems.items() if system.read_only),
        time_zone=systems[Side.EMIAS].time_zone if Side.EMIAS in systems else None,
        by_kind={
            kind: kind_folders(folder, {side: _only(other, kind) for side, other in systems.items()})
            for system in systems.values()
            for kind in system.kinds
        },
    )


def _only(system: SystemFile, kind: str) -> SystemFile:
    return msgspec.structs.replace(system.for_kind(kind), kinds={})


def validate_definitions(systems: Mapping[Side, SystemFile], mappings: Mapping[str, KindMapping]) -> None:
    """Validate the system definitions against the mappings.

    Raises:
        Fatal MM-SYSTEM-RULE: A definition is inconsistent with the mappings. For example, it lists an unknown
            kind, or a kind cannot be looked up by its key before it is created.
    """
    errors = [
        _definition_error(system, message)
        for side, system in systems.items()
        for message in _login_errors(side, system)
    ]
    for side, system in systems.items():
        declared = [other.collections for other in systems.values() if other.collections is not None]
        for kind in system.collections or ():
            if kind not in mappings and all(kind in collections for collections in declared):
                message = _(t'collections: unknown data type "{kind}"')
                errors.append(_definition_error(system, message))
        for kind in sorted(system.kinds.keys() - (system.collections or mappings).keys()):
            message = _('kinds: the data type "{kind}" is unknown or not listed in `collections`')
            errors.append(_definition_error(system, message.format(kind=kind)))
        for kind, mapping in mappings.items():
            definition = system.for_kind(kind)
            errors += [_definition_error(system, message) for message in _kind_errors(side, system, mapping)]
            key = definition.find.key
            created_here = side in mapping.rule.creates and mapping.rule.source is not side
            if created_here and not definition.lists_per_patient and (key is None or not key.finds(kind)):
                message = _(
                    'find.key: medmost creates "{kind}" records in this system but cannot search for them by '
                    "key; define the search, or set creates: [{other}] in the data type's file"
                ).format(kind=kind, other=side.other)
                errors.append(_definition_error(system, message))
        for mapping in mappings.values() if not system.python else ():
            errors += [
                _definition_error(system, message)
                for message in _mapping_errors(side, system.for_kind(mapping.rule.kind), mapping)
            ]
    if errors:
        raise combine_errors(errors)


def _kind_errors(side: Side, system: SystemFile, mapping: KindMapping) -> Iterator[Message]:
    """Yield errors for settings that this kind or this system cannot have."""
    kind = mapping.rule.kind
    definition = system.for_kind(kind)
    if definition.read_only and mapping.rule.source is not side:
        yield _(t'"{kind}" cannot be read-only, because its records come from the other system')
    if system.fhir is not None and (
        definition.lists_per_patient or msgspec.to_builtins(system.kinds.get(kind, {})).keys() - {"read_only"}
    ):
        yield _("a FHIR server supports neither per-patient lists nor settings in `kinds` except `read_only`")
    if not definition.lists_per_patient:
        return
    if side is not Side.EMIAS or (mapping.rule.patient is None and kind != POLICY):
        yield _(t'"{kind}" cannot be listed per patient in this system')
    elif kind == POLICY and (definition.nested_in_patient or "patient_id" in definition.list_placeholders):
        yield _("a per-patient list of policies must use {policy_number}, and `read` must use only {id}")
    elif system.collections is not None and "policy" not in system.collections:
        yield _("a per-patient list requires the data type policy in `collections`")


def _mapping_errors(side: Side, system: SystemFile, mapping: KindMapping) -> Iterator[Message]:
    """Yield errors for personal data in a URL and for fields that read an unknown computed member."""
    key = system.find.key
    kind = mapping.rule.kind
    query = key.fields.get(kind, {}) if key is not None and key.method == "GET" else {}
    is_allowed = key is not None and key.personal_data_in_url
    paths_in_url = {path for text in query.values() for path in names_in(text) if not is_allowed}
    for field in mapping.rule.fields:
        path = field.location(side)
        if path is None:
            continue
        if field.data in (DataClass.IDENTITY, DataClass.CONTACT) and paths_in_url & {path.at, *path.also}:
            yield _(
                t"find.key.fields.{kind}: {field.title} is personal data and must not appear in a URL unless "
                t"find.key.personal_data_in_url is true"
            )
        prefix, __, name = path.at.partition(".")
        names = system.added_paths
        if prefix == ADDED and name not in names and path.at not in _CONNECTOR_PATHS:
            available = ", ".join(f"{ADDED}.{member}" for member in names) or "–"
            yield _(
                t'{path.at} is not defined, but the field {field.name} of "{kind}" reads it; defined: '
                t"{available}"
            )


def with_channels(
    mappings: Mapping[str, KindMapping], channels: Mapping[str, Channel]
) -> dict[str, KindMapping]:
    """Return the mappings, each adjusted for the channel through which its kind reaches Gosuslugi.

    Kinds that use the default exchange are unchanged.
    """
    gosuslugi = Side.GOSUSLUGI
    changed = dict(mappings)
    for kind, channel in channels.items():
        if kind in mappings and channel != EXCHANGE:
            on_demand_sides, sole_writer_sides = (
                (gosuslugi,) if channel in channel_group else ()
                for channel_group in (ON_REQUEST_CHANNELS, SINGLE_WRITER_CHANNELS)
            )
            mapping = _without_required_type(mappings[kind]) if kind == POLICY else mappings[kind]
            changed[kind] = mapping.with_kind(
                on_demand_sides=on_demand_sides, sole_writer_sides=sole_writer_sides, channel=channel
            )
    return changed


def _without_required_type(policy: KindMapping) -> KindMapping:
    """Make a policy's type optional, because only the exchange API needs it."""
    fields = tuple(
        msgspec.structs.replace(field, required=False, on_invalid="omit")
        if field.name == "policy_type"
        else field
        for field in policy.rule.fields
    )
    return policy.with_rule(msgspec.structs.replace(policy.rule, fields=fields))


def _login_errors(side: Side, system: SystemFile) -> Iterator[Message]:
    """Yield an error if the system's login method is not supported on its side."""
    login = system.login.by
    if side is Side.EMIAS and login == "esia":
        yield _(
            "login: `esia` is supported only for Gosuslugi; allowed: none, client credentials, basic, fixed "
            "token, session"
        )
    if side is Side.GOSUSLUGI and login not in ("esia", "none"):
        yield _(t"login: `{login}` is not supported for Gosuslugi; allowed: esia, none")


def _definition_error(system: SystemFile, message: Message) -> Fatal:
    file = f"systems/{system.system}.yaml"
    return Fatal("MM-SYSTEM-RULE", _(t"file {file}: {message}"))
