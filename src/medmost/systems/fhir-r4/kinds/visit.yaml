# A visit as a FHIR Appointment. Participants are identified by their type.
extends: visit
constants:
  - {side: emias, at: resourceType, value: Appointment, reason: {ru: ресурс FHIR, en: FHIR resource}}
  - {side: emias, at: "participant[actor.type=Patient].status", value: accepted, reason: {ru: обязательно в FHIR, en: mandatory in FHIR}}
  - {side: emias, at: "participant[actor.type=Patient].actor.identifier.system", value: "https://fhir.ru/ig/core/systems/oms", reason: {ru: чей номер, en: whose number}}
  - {side: emias, at: "participant[actor.type=Location].status", value: accepted, reason: {ru: обязательно в FHIR, en: mandatory in FHIR}}
  - {side: emias, at: "participant[actor.type=Practitioner].status", value: accepted, reason: {ru: обязательно в FHIR, en: mandatory in FHIR}}
  - {side: emias, at: "participant[actor.type=Practitioner].actor.identifier.system", value: "https://fhir.ru/ig/core/systems/snils", reason: {ru: чей номер, en: whose number}}
# The connector holds a record with a modifier element that it cannot interpret.
clinical_parts: {emias: {}}
fields:
  - {name: policy_number, emias: {at: "participant[actor.type=Patient].actor.identifier.value", or: []}}
  - {name: organization_oid, emias: {at: "participant[actor.type=Location].actor.identifier.value"}}
  - {name: doctor_snils, emias: {at: "participant[actor.type=Practitioner].actor.identifier.value"}}
  - {name: starts_at, emias: {at: start}}
  - {name: ends_at, emias: {at: end}}
  - {name: schedule_id, emias: {at: "supportingInformation[type=Schedule].identifier.value"}}
  - {name: room, emias: {at: "participant[actor.type=Location].actor.display"}}
  - {name: doctor_name, emias: {at: "participant[actor.type=Practitioner].actor.display"}}
  - {name: speciality_name, emias: {at: "specialty[0].text"}}
  - name: status
    emias: {at: status}
    codes:
      booked: {emias: booked}
      arrived: {emias: arrived}
      fulfilled: {emias: fulfilled}
      noshow: {emias: noshow}
      cancelled: {emias: cancelled}
      rejected: {emias: entered-in-error}
    examples:
      - {value: arrived, gosuslugi: Прибыл, emias: arrived}
      - {value: fulfilled, gosuslugi: Завершён, emias: fulfilled}
      - {value: noshow, gosuslugi: Не явился, emias: noshow}
      - {value: cancelled, gosuslugi: Отменена, emias: cancelled}
      - {value: rejected, gosuslugi: Отклонена, emias: entered-in-error}
  - {name: cancel_reason, emias: {at: cancelationReason.text}}
  - {name: comment, emias: {at: comment}} # the connector passes only the citizen's own part
  - {name: visit_form, emias: {at: "serviceType[0].text"}}
  - {name: patient_instructions, emias: {at: patientInstruction}}
  - name: booked_by
    emias: {at: "appointmentType.coding[system=urn:medmost:booked-by].code"}
  - {name: access_label, emias: {at: medmost.confidentiality}} # from meta.security
sample:
  emias:
    resourceType: Appointment
    status: booked
    start: "2026-11-23T10:00:00+03:00"
    end: "2026-11-23T10:12:00+03:00"
    comment: Первичный приём
    cancelationReason: {text: Пациент передумал}
    specialty: [{text: Офтальмолог}]
    appointmentType: {coding: [{system: urn:medmost:booked-by, code: PORTAL}]}
    supportingInformation: [{type: Schedule, identifier: {value: sch-20417}}]
    participant:
      - {status: accepted, actor: {type: Patient, identifier: {system: "https://fhir.ru/ig/core/systems/oms", value: "7756410834123459"}}}
      - {status: accepted, actor: {type: Location, display: "304", identifier: {value: 1.2.643.5.1.13.13.12.2.77.10425}}}
      - {status: accepted, actor: {type: Practitioner, display: Зверев А. Д., identifier: {system: "https://fhir.ru/ig/core/systems/snils", value: "08765430300"}}}
