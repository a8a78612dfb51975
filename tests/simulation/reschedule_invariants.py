"""The invariant for rescheduling: if EMIAS moves a visit, the Gosuslugi booking is moved and not cancelled.

This module imports nothing from medmost.
"""

from simulation.documents import Doc, patient_of, slot_of, status_of
from simulation.effect_log import EffectLog
from simulation.system_model import Effect, SystemModel


def check_rescheduled_visits(log: EffectLog, systems: dict[str, SystemModel]) -> list[str]:
    """Report Gosuslugi visits that medmost cancelled although EMIAS had only rescheduled them."""
    problems = []
    cancelled_slots = _cancelled_slots(systems["emias"])
    for ref, old in log.moved.items():
        effects = [
            effect
            for effect in systems["gosuslugi"].effects
            if (effect.collection, effect.ref) == ("visits", ref)
        ]
        last = next((effect for effect in reversed(effects) if _is_cancellation(effect)), None)
        if last is None or last.by != "medmost" or log.is_status_resolved("gosuslugi", ref, last.at):
            continue
        if any(
            slot_of("gosuslugi", doc) in cancelled_slots
            for doc in (last.before, last.after)
            if doc is not None
        ):
            # The slot was booked again and that visit was moved. This record matches the cancelled visit.
            continue
        if last.op == "delete" and ref in log.retracted:
            continue  # `outcome_invariants` checks that the new time is shown
        patient = patient_of("gosuslugi", "visits", last.before or {})
        *_, current_visit = chain = _reschedule_chain(systems["emias"], old)
        if current_visit is not None and log.current_number(
            patient_of("emias", "visits", current_visit)
        ) != log.current_number(patient):
            continue  # the visit was reassigned to another patient
        if _new_slot_already_booked(systems["gosuslugi"], ref, chain):
            continue
        if current_visit is not None and status_of("emias", current_visit) != "cancelled":
            problems.append(f"lost: visits {ref} at gosuslugi was cancelled although emias had only moved it")
    return problems


def _cancelled_slots(emias: SystemModel) -> set[tuple[str, str, str, str]]:
    """Return the slots of visits that EMIAS users cancelled or deleted without rescheduling."""
    return {
        slot_of("emias", doc)
        for effect in emias.effects
        if effect.collection == "visits" and effect.by == "person" and (doc := effect.after or effect.before)
        if (effect.op == "delete" or doc["status"] == "CANCELLED") and "movedTo" not in doc
    }


def _is_cancellation(effect: Effect) -> bool:
    previous, current = (status_of("gosuslugi", doc or {}) for doc in (effect.before, effect.after))
    return effect.op == "delete" or previous != current == "cancelled"


def _reschedule_chain(system: SystemModel, ref: str) -> list[Doc | None]:
    """Return the successive records of a rescheduled visit. The last item is None if it was deleted."""
    chain = [system.records_in("visits")[ref].doc]
    while (doc := chain[-1]) is not None and "movedTo" in doc:
        chain.append(system.records_in("visits")[doc["movedTo"]].doc)
    return chain


def _new_slot_already_booked(system: SystemModel, ref: str, chain: list[Doc | None]) -> bool:
    """Return whether the citizen had already booked the new slot, so that one booking covers both visits."""
    slots = {slot_of("emias", doc) for doc in chain[1:] if doc is not None}
    booked = [
        effect
        for effect in system.effects
        if (effect.collection, effect.op, effect.by) == ("visits", "create", "person")
    ]
    return any(
        effect.ref != ref and effect.after and slot_of("gosuslugi", effect.after) in slots
        for effect in booked
    )
