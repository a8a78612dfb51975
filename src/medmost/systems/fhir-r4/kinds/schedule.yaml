# A doctor's schedule as a FHIR Schedule; the doctor's name is read from the Practitioner.
extends: schedule
constants:
  - {side: emias, at: resourceType, value: Schedule, reason: {ru: ресурс FHIR, en: FHIR resource}}
# The connector holds a record with a modifier element that it cannot interpret.
clinical_parts: {emias: {}}
fields:
  - {name: schedule_id, emias: {at: "identifier[system=urn:medmost:schedule].value"}}
  - {name: doctor_snils, emias: {at: "actor[type=Practitioner].identifier.value"}}
  - {name: doctor_last_name, emias: {at: "actor[type=Practitioner].name[0].family"}}
  - {name: doctor_first_name, emias: {at: "actor[type=Practitioner].name[0].given[0]"}}
  - {name: doctor_patronymic, emias: {at: "actor[type=Practitioner].name[0].given[1]"}}
  - {name: speciality_code, emias: {at: "specialty[0].coding[0].code", as: whole text}}
  - name: speciality_codings # with the positions of the doctor's PractitionerRoles
    title: {ru: Коды специальности и должности, en: Speciality and position codes}
    fhir: Schedule.specialty
    data: none
    emias: {at: medmost.codings, as: text}
  - {name: speciality_name, emias: {at: "specialty[0].text"}}
  - {name: organization_oid, emias: {at: "actor[type=Location].identifier.value"}}
  - {name: room, emias: {at: "actor[type=Location].display"}}
  - {name: from_date, emias: {at: planningHorizon.start}}
  - {name: to_date, emias: {at: planningHorizon.end}}
  - {name: self_booking, emias: {at: active}}
  - name: closed_periods # from the flags of the actors, and the periods of the doctor's PractitionerRoles
    title: {ru: Периоды без приёма, en: Periods without reception}
    fhir: Schedule.actor
    data: none
    emias: {at: medmost.closed, as: text}
sample:
  emias:
    resourceType: Schedule
    active: true
    identifier: [{system: "urn:medmost:schedule", value: sch-20417}]
    specialty: [{text: Терапевт участковый, coding: [{code: "602"}]}]
    actor:
      - {type: Practitioner, identifier: {value: "08765430300"}, name: [{family: Зверев, given: [Артём, Дмитриевич]}]}
      - {type: Location, display: "304", identifier: {value: 1.2.643.5.1.13.13.12.2.77.10425}}
    planningHorizon: {start: "2026-11-23", end: "2026-12-06"}
