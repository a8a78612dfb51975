# A doctor's schedule, with its location and end date. EMIAS is authoritative.
kind: schedule
collection: schedules
title: {ru: Расписание, en: Schedule}
fhir: PractitionerRole, Schedule
source: emias
creates: [gosuslugi]
key: [schedule_id]
parents: {organization_oid: organization}
clinical_parts: {emias: {}} # no part contains clinical findings

fields:
  - name: schedule_id
    title: {ru: Расписание, en: Schedule}
    fhir: Schedule.identifier
    data: none
    required: true
    gosuslugi: {at: Расписание, as: code}
    emias: {at: scheduleId, as: code}
    example: sch-20417

  - name: doctor_snils
    title: {ru: СНИЛС врача, en: Doctor's SNILS}
    fhir: PractitionerRole.practitioner
    data: identity
    required: true
    gosuslugi: {at: СНИЛС врача, as: snils dashed}
    emias: {at: doctor.snils, as: snils}
    example: "08765430300"

  - name: doctor_last_name
    title: {ru: Фамилия врача, en: Doctor's last name}
    fhir: PractitionerRole.practitioner
    data: identity
    required: true
    empty: "-"
    gosuslugi: {at: Фамилия врача, as: name}
    emias: {at: doctor.lastName, as: name}
    example: Зверев

  - name: doctor_first_name
    title: {ru: Имя врача, en: Doctor's first name}
    fhir: PractitionerRole.practitioner
    data: identity
    empty: "-"
    gosuslugi: {at: Имя врача, as: name}
    emias: {at: doctor.firstName, as: name}
    example: Артём

  - name: doctor_patronymic
    title: {ru: Отчество врача, en: Doctor's patronymic}
    fhir: PractitionerRole.practitioner
    data: identity
    gosuslugi: {at: Отчество врача, as: name}
    emias: {at: doctor.secondName, as: name}
    example: Дмитриевич

  - name: speciality_code # an EMIAS code, not an NSI code
    title: {ru: Код специальности, en: Speciality code}
    fhir: PractitionerRole.specialty
    data: none
    gosuslugi: {at: Код специальности, as: whole text}
    emias: {at: arSpecialityId, as: whole}
    example: 602

  - name: speciality_name
    title: {ru: Специальность, en: Speciality}
    fhir: PractitionerRole.specialty
    data: none
    gosuslugi: {at: Специальность, as: text}
    emias: {at: arSpecialityName, as: text}
    example: Терапевт участковый

  - name: organization_oid
    title: {ru: OID организации, en: Organization OID}
    fhir: PractitionerRole.organization
    data: none
    nsi: 1.2.643.5.1.13.13.11.1461
    required: true
    gosuslugi: {at: OID организации, as: oid}
    emias: {at: lpuOid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425

  - name: room
    title: {ru: Кабинет, en: Room}
    fhir: PractitionerRole.location
    data: none
    gosuslugi: {at: Кабинет, as: code}
    emias: {at: room.number, as: code}
    example: "304"

  - name: from_date
    title: {ru: Период с, en: Period from}
    fhir: Schedule.planningHorizon.start
    data: none
    gosuslugi: {at: Период с, as: date DD.MM.YYYY}
    emias: {at: period.dateFrom, as: date ISO}
    example: "2026-11-23"

  - name: to_date
    title: {ru: Период по, en: Period to}
    fhir: Schedule.planningHorizon.end
    data: none
    gosuslugi: {at: Период по, as: date DD.MM.YYYY}
    emias: {at: period.dateTo, as: date ISO}
    example: "2026-12-06"

  - name: self_booking
    title: {ru: Самозапись, en: Self-booking}
    fhir: Schedule.active
    data: none
    gosuslugi: {at: Самозапись, as: Да/Нет}
    emias: {at: selfBooking, as: boolean}
    example: true

sample:
  gosuslugi:
    Расписание: sch-20417
    СНИЛС врача: 087-654-303 00
    Фамилия врача: Зверев
    Имя врача: Артём
    Отчество врача: Дмитриевич
    Код специальности: "602"
    Специальность: Терапевт участковый
    OID организации: 1.2.643.5.1.13.13.12.2.77.10425
    Кабинет: "304"
    Период с: 23.11.2026
    Период по: 06.12.2026
    Самозапись: Да
  emias:
    scheduleId: sch-20417
    doctor: {snils: "08765430300", lastName: Зверев, firstName: Артём, secondName: Дмитриевич, employeeId: 7}
    arSpecialityId: 602
    arSpecialityName: Терапевт участковый
    lpuOid: 1.2.643.5.1.13.13.12.2.77.10425
    room: {number: "304", id: 12}
    period: {dateFrom: 2026-11-23, dateTo: 2026-12-06}
    selfBooking: true
