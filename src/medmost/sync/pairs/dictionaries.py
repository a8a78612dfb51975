"""Build the compression dictionaries of a kind from its mapping (see `store.records.compression`)."""

from functools import lru_cache

from medmost.domain.record import Side, SideState
from medmost.domain.states import Presence
from medmost.mapping.compiler import KindMapping
from medmost.store.records.compression import PresetDictionary
from medmost.store.records.pairs import pack_side


@lru_cache(64)
def dictionaries_of(mapping: KindMapping) -> tuple[PresetDictionary, PresetDictionary]:
    """Return the dictionaries for Gosuslugi and EMIAS. Each is the body that the sample record would have."""
    return _dictionary(mapping, Side.GOSUSLUGI), _dictionary(mapping, Side.EMIAS)


def _dictionary(mapping: KindMapping, side: Side) -> PresetDictionary:
    fields = {rule.name: rule.example for rule in mapping.rule.fields}
    state = SideState(presence=Presence.HERE, version=1, current=fields, baseline=fields)
    state.doc = mapping.rule.sample.wire_value(side) if mapping.rule.sample is not None else None
    return PresetDictionary(pack_side(state))
