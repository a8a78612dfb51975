# A visit to a doctor. The portal can ask to book, move or cancel it, and the clinic decides.
kind: visit
collection: visits
title: {ru: Запись на приём, en: Visit}
fhir: Appointment
key: [policy_number, organization_oid, doctor_snils, starts_at]
personal: true
patient: policy_number
clinical: true
parents: {policy_number: policy, organization_oid: organization, schedule_id: schedule}
releases_key: {status: [cancelled, rejected]}
final: {status: [fulfilled, noshow, cancelled, rejected]}
moved_from: movedFrom # EMIAS reschedules a visit by canceling it and creating a new record
moved_to: movedTo
review: {gosuslugi: {deletes: past}} # a citizen can remove a future booking, but not the history
on_refused:
  slot_taken: {at: emias, status: rejected, cancel_reason: null} # null is replaced with a sentence for the citizen
  "*": {at: emias, status: rejected, cancel_reason: null} # any other rejection, once retries have ended
on_refused_move: comment # at the portal, this field explains a declined move or cancellation
clinical_parts: {emias: {}} # no part contains clinical findings

fields:
  - name: policy_number
    title: {ru: Номер полиса, en: Policy number}
    fhir: Appointment.participant
    data: identity
    required: true
    owner: person
    gosuslugi: {at: Номер полиса, as: policy number}
    emias: {at: policyNumber, or: [omsNumber, unitedNumber], as: policy number}
    example: "7756410834123459"

  - name: organization_oid
    title: {ru: OID организации, en: Organization OID}
    fhir: Appointment.participant
    data: health
    nsi: 1.2.643.5.1.13.13.11.1461
    required: true
    owner: person
    gosuslugi: {at: OID организации, as: oid}
    emias: {at: lpuOid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425

  - name: doctor_snils
    title: {ru: СНИЛС врача, en: Doctor's SNILS}
    fhir: Appointment.participant
    data: identity
    on_missing: report
    owner: person
    gosuslugi: {at: СНИЛС врача, as: snils dashed}
    emias: {at: doctor.snils, as: snils}
    example: "08765430300"

  - name: starts_at
    title: {ru: Начало приёма, en: Start}
    fhir: Appointment.start
    data: health
    required: true
    owner: emias
    gosuslugi: {at: Начало приёма, as: time DD.MM.YYYY}
    emias: {at: startTime, as: time ISO}
    example: "2026-11-23T10:00:00+03:00"
    examples:
      - value: 2012-07-01T10:00:00+04:00 # Moscow's offset from 2011 to 2014
        gosuslugi: 01.07.2012 10:00
        emias: 2012-07-01T10:00:00+04:00
        reads: {emias: [2012-07-01T10:00:00, 2012-07-01T09:00:00+0300, 2012-07-01T06:00:00Z]}

  - name: ends_at
    title: {ru: Окончание приёма, en: End}
    fhir: Appointment.end
    data: health
    owner: emias
    gosuslugi: {at: Окончание приёма, as: time DD.MM.YYYY}
    emias: {at: endTime, as: time ISO}
    example: "2026-11-23T10:12:00+03:00"

  - name: schedule_id # absent if the visit was booked outside a schedule
    title: {ru: Расписание, en: Schedule}
    fhir: Appointment.slot
    data: health
    owner: emias
    gosuslugi: {at: Расписание, as: code}
    emias: {at: scheduleId, as: code}
    example: sch-20417

  - name: room
    title: {ru: Кабинет, en: Room}
    fhir: Appointment.participant
    data: administrative
    on_invalid: omit
    owner: emias
    gosuslugi: {at: Кабинет, as: code}
    emias: {at: roomNumber, as: code}
    example: "304"

  - name: doctor_name
    title: {ru: Врач, en: Doctor}
    fhir: Appointment.participant
    data: identity
    on_invalid: omit
    owner: emias
    gosuslugi: {at: Врач, as: text}
    emias: {at: doctorFio, as: text}
    example: Зверев А. Д.

  - name: speciality_name
    title: {ru: Специальность, en: Speciality}
    fhir: Appointment.specialty
    data: health
    on_invalid: omit
    owner: emias
    gosuslugi: {at: Специальность, as: text}
    emias: {at: specialityName, as: text}
    example: Офтальмолог

  - name: status
    title: {ru: Статус записи, en: Status}
    fhir: Appointment.status
    data: health
    required: true
    owner: emias
    style: forward
    order:
      booked: [arrived, fulfilled, noshow, cancelled, rejected]
      arrived: [fulfilled, noshow]
    gosuslugi: {at: Статус записи}
    emias: {at: status}
    codes:
      booked: {gosuslugi: Записан, emias: BOOKED}
      arrived: {gosuslugi: Прибыл, emias: ARRIVED}
      fulfilled: {gosuslugi: Завершён, emias: FULFILLED}
      noshow: {gosuslugi: Не явился, emias: NOSHOW}
      cancelled: {gosuslugi: Отменена, emias: CANCELLED}
      rejected: {gosuslugi: Отклонена, emias: REJECTED}
    example: booked
    examples:
      - {value: arrived, gosuslugi: Прибыл, emias: ARRIVED}
      - {value: fulfilled, gosuslugi: Завершён, emias: FULFILLED}
      - {value: noshow, gosuslugi: Не явился, emias: NOSHOW}
      - {value: cancelled, gosuslugi: Отменена, emias: CANCELLED}
      - {value: rejected, gosuslugi: Отклонена, emias: REJECTED}

  - name: cancel_reason
    title: {ru: Причина отмены, en: Reason of cancelling}
    fhir: Appointment.cancelationReason
    data: health
    owner: latest
    style: follows
    leader: status
    gosuslugi: {at: Причина отмены, as: text}
    emias: {at: cancelReason, as: text}
    example: Пациент передумал

  - name: comment
    title: {ru: Комментарий, en: Comment}
    fhir: Appointment.comment
    data: health
    owner: latest
    gosuslugi: {at: Комментарий, as: text}
    emias: {at: comment, as: text}
    example: Первичный приём

  - name: visit_form # for example, a video consultation or a home visit
    title: {ru: Вид приёма, en: Form of the visit}
    fhir: Appointment.serviceType
    data: health
    on_invalid: omit
    source: emias
    gosuslugi: {at: Вид приёма, as: text}
    emias: {at: visitForm, as: text}
    examples:
      - {value: Телемедицина, gosuslugi: Телемедицина, emias: Телемедицина}

  - name: patient_instructions
    title: {ru: Указания пациенту, en: Instructions for the patient}
    fhir: Appointment.patientInstruction
    data: health
    on_invalid: omit
    source: emias
    gosuslugi: {at: Указания пациенту, as: text}
    emias: {at: patientInstruction, as: text}
    examples:
      - {value: Приходите натощак, gosuslugi: Приходите натощак, emias: Приходите натощак}

  - name: booked_by
    title: {ru: Кем записан, en: Booked by}
    fhir: Appointment.extension
    data: administrative
    owner: latest
    gosuslugi: {at: Кем записан}
    emias: {at: source}
    codes:
      patient: {gosuslugi: Пациент, emias: PORTAL}
      registry: {gosuslugi: Регистратура, emias: REGISTRY}
      doctor: {gosuslugi: Врач, emias: DOCTOR}
    example: patient
    examples:
      - {value: registry, gosuslugi: Регистратура, emias: REGISTRY}
      - {value: doctor, gosuslugi: Врач, emias: DOCTOR}

  - name: access_label
    title: {ru: Конфиденциальность, en: Confidentiality}
    fhir: Appointment.meta.security
    data: health
    nsi: 1.2.643.5.1.13.13.99.2.285
    emias: {at: confidentialityCode}
    codes:
      normal: {gosuslugi: Обычный доступ, emias: {writes: N, reads: [U, L, M]}}
      restricted: {gosuslugi: Ограниченный доступ, emias: R}
      very_restricted: {gosuslugi: Крайне ограниченный доступ, emias: V}
      not_for_patient: {gosuslugi: Не для пациента, emias: NOPAT}
    withhold: [restricted, very_restricted, not_for_patient]

sample:
  gosuslugi:
    Номер полиса: "7756410834123459"
    OID организации: 1.2.643.5.1.13.13.12.2.77.10425
    СНИЛС врача: 087-654-303 00
    Начало приёма: 23.11.2026 10:00
    Окончание приёма: 23.11.2026 10:12
    Расписание: sch-20417
    Кабинет: "304"
    Врач: Зверев А. Д.
    Специальность: Офтальмолог
    Статус записи: Записан
    Причина отмены: Пациент передумал
    Комментарий: Первичный приём
    Кем записан: Пациент
  emias:
    policyNumber: "7756410834123459"
    lpuOid: 1.2.643.5.1.13.13.12.2.77.10425
    doctor: {snils: "08765430300", employeeId: 7}
    startTime: 2026-11-23T10:00:00+03:00
    endTime: 2026-11-23T10:12:00+03:00
    scheduleId: sch-20417
    roomNumber: "304"
    doctorFio: Зверев А. Д.
    specialityName: Офтальмолог
    status: BOOKED
    cancelReason: Пациент передумал
    comment: Первичный приём
    source: PORTAL
