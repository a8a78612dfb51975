"""Keep the copy of a result that only a laboratory's footer withholds (rule: footers-keep-copies).

Such a result is restricted like any other, so nothing new is sent. Only its copy is not withdrawn, while the
sentence has yet to be counted (`sync.engine.repeated_sentences`) or awaits an operator's decision. A
document that is signed but not sent stays for the same time, so that its doctor need not sign again.
"""

from msgspec.structs import replace

from medmost.domain.pair import Pair
from medmost.domain.pairing import undelivered_edits
from medmost.domain.record import Fields, Reading, Side
from medmost.domain.results.corrections import delivered_fields
from medmost.domain.results.findings import digest
from medmost.domain.results.hiv_names import sentence_key
from medmost.domain.results.marks import CONCLUSION, RESULT, ROWS, without_correction, written_correction
from medmost.domain.states import Presence
from medmost.domain.summaries import can_mislead, is_cancelled
from medmost.domain.visibility import is_outdated
from medmost.mapping.restrictions import read_copy, sentences_in
from medmost.store.channels import documents
from medmost.store.records.indexes import sentences
from medmost.store.records.indexes.clinics import CLINIC_FIELD
from medmost.store.records.indexes.sentences import Entry
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


def sentence_digests(reading: Reading) -> tuple[bytes, ...]:
    """Return the value of `Pair.result.sentences` for a reading of the clinic's record."""
    clinic = reading.fields.get(CLINIC_FIELD) or ""
    return tuple(digest([clinic, sentence_key(sentence)]) for sentence in reading.sentences)


def sentence_ids(context: Context, digests: tuple[bytes, ...]) -> list[str]:
    """Return the keyed hashes by which `store.records.indexes.sentences` identifies sentences."""
    return [context.cipher.tag("sentence", value.hex()) for value in digests]


def update_kept_copy(work: WorkingSet, pair: Pair) -> bool:
    """Update and index the sentences of a result, and `keeps_copy`. Return whether that has changed."""
    source = pair.emias
    if pair.kind != RESULT or not (pair.result.sentences or pair.result.keeps_copy or source.restricted):
        return False
    was_kept = pair.result.keeps_copy
    has_copy = pair.gosuslugi.presence == Presence.HERE
    is_withheld = source.restricted and source.presence == Presence.HERE and not pair.closed
    reading = _reading(work.context, pair) if is_withheld else None
    if reading is not None:
        pair.result.sentences = sentence_digests(reading)
    elif not (is_withheld and has_copy):
        pair.result.sentences = ()
    pair.result.keeps_copy = False
    ids = sentence_ids(work.context, pair.result.sentences)
    stored = sentences.entries(work.tx, pair.id)
    is_confirmed = sentences.confirmations(work.tx, ids)
    added_at = {
        id_: None if id_ in is_confirmed else stored[id_].added_at if id_ in stored else work.now
        for id_ in ids
    }
    is_undecided = all(added_at[id_] is not None or is_confirmed.get(id_) is False for id_ in ids)
    pair.result.keeps_copy = (
        bool(ids) and has_copy and is_undecided and _is_copy_true(work.context, pair, reading)
    )
    is_kept = pair.result.keeps_copy or (bool(ids) and is_undecided and documents.is_signed(work.tx, pair.id))
    new = {id_: Entry(id_, int(reading is not None), int(is_kept), added_at[id_]) for id_ in ids}
    if new != stored:
        sentences.replace_entries(work.tx, pair.id, new.values())
    return pair.result.keeps_copy != was_kept


def keeps_signature(work: WorkingSet, pair: Pair) -> bool:
    """Return whether a restricted result has a signed document that awaits a decision about its sentences."""
    if not (pair.result.sentences and documents.is_signed(work.tx, pair.id)):
        return False
    return any(entry.keeps_copy for entry in sentences.entries(work.tx, pair.id).values())


def _reading(context: Context, pair: Pair) -> Reading | None:
    """Return the reading of the stored document. It has no sentences if a retained label restricts it too."""
    if (doc := pair.emias.doc) is None:
        return None
    mapping = context.mappings[pair.kind]
    reading = mapping.read(Side.EMIAS, doc)
    if reading.sentences and pair.emias.current is not None:
        stored = read_copy(mapping.rule, pair.emias.current)
        if stored.restricted and not stored.sentences:
            return replace(reading, sentences=())
    return reading


def _is_copy_true(context: Context, pair: Pair, reading: Reading | None) -> bool:
    """Return whether the copy lacks at most the sentences themselves, and medmost's new wording."""
    kind = context.declared_kind(pair.kind)
    current, delivered = pair.emias.current, delivered_fields(pair)
    if is_cancelled(kind, pair.emias):
        return False
    if reading is None or current is None or delivered is None:
        return not is_outdated(pair, kind)
    changed = {
        field.name
        for field in kind.fields
        if field.only is None and field.name in delivered and can_mislead(kind, field.name)
        if field.comparable(current.get(field.name)) != field.comparable(delivered[field.name])
    }
    if changed <= {CONCLUSION} and _other_text(current, reading) == _other_text(delivered, reading):
        return True
    statement = context.marks(pair.kind).statement(pair.emias.doc)
    is_reworded = changed <= {CONCLUSION, ROWS} and changed.isdisjoint(undelivered_edits(pair.emias))
    return bool(
        is_reworded and statement and pair.result.shown and pair.result.shown.findings == statement.findings
    )


def _other_text(fields: Fields, reading: Reading) -> list[str]:
    """Return the sentences of a result without its correction mark and those that withhold it."""
    named = set(map(sentence_key, reading.sentences))
    keys = map(sentence_key, sentences_in(without_correction(fields, written_correction(fields))))
    return [key for key in keys if key not in named]
