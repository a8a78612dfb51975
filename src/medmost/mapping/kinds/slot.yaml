# A time slot in a schedule. Slots are numerous and are purged after they expire. EMIAS is authoritative.
kind: slot
collection: slots
title: {ru: Талон, en: Slot}
fhir: Slot
source: emias
creates: [gosuslugi]
key: [schedule_id, starts_at]
parents: {schedule_id: schedule}
expires: ends_at
clinical_parts: {emias: {}} # no part contains clinical findings

fields:
  - name: schedule_id
    title: {ru: Расписание, en: Schedule}
    fhir: Slot.schedule
    data: none
    required: true
    gosuslugi: {at: Расписание, as: code}
    emias: {at: scheduleId, as: code}
    example: sch-20417

  - name: starts_at
    title: {ru: Начало, en: Start}
    fhir: Slot.start
    data: none
    required: true
    gosuslugi: {at: Начало, as: time DD.MM.YYYY}
    emias: {at: startTime, as: time ISO}
    example: "2026-11-23T10:00:00+03:00"

  - name: ends_at
    title: {ru: Окончание, en: End}
    fhir: Slot.end
    data: none
    required: true
    gosuslugi: {at: Окончание, as: time DD.MM.YYYY}
    emias: {at: endTime, as: time ISO}
    example: "2026-11-23T10:12:00+03:00"

  - name: status
    title: {ru: Состояние, en: Status}
    fhir: Slot.status
    data: none
    required: true
    gosuslugi: {at: Состояние}
    emias: {at: status}
    codes:
      free: {gosuslugi: Свободно, emias: FREE}
      busy: {gosuslugi: Занято, emias: BUSY}
      closed: {gosuslugi: Закрыто, emias: CLOSED}
    example: free
    examples:
      - {value: busy, gosuslugi: Занято, emias: BUSY}
      - {value: closed, gosuslugi: Закрыто, emias: CLOSED}

  - name: reception_type
    title: {ru: Вид приёма, en: Reception type}
    fhir: Slot.appointmentType
    data: none
    gosuslugi: {at: Вид приёма, as: code}
    emias: {at: receptionType.code, as: code}
    example: "1863"

sample:
  gosuslugi:
    Расписание: sch-20417
    Начало: 23.11.2026 10:00
    Окончание: 23.11.2026 10:12
    Состояние: Свободно
    Вид приёма: "1863"
  emias:
    scheduleId: sch-20417
    startTime: 2026-11-23T10:00:00+03:00
    endTime: 2026-11-23T10:12:00+03:00
    status: FREE
    receptionType: {code: "1863", name: Первичный приём}
