# A vaccination as a FHIR Immunization.
extends: vaccination
constants:
  - {side: emias, at: resourceType, value: Immunization, reason: {ru: ресурс FHIR, en: FHIR resource}}
clinical_parts:
  emias:
    .:
      ignore: [_*, meta, language, text, contained, extension, modifierExtension, recorded, primarySource,
               reportOrigin, manufacturer, expirationDate, site, route, doseQuantity, note, reasonCode,
               reasonReference, education, programEligibility, fundingSource,
               status, isSubpotent] # read by the connector
    protocolApplied: {ignore: [_*, id, extension, modifierExtension, series, authority, seriesDoses*]}
fields:
  - {name: policy_number, emias: {at: patient.identifier.value, or: []}}
  - {name: infection, emias: {at: "protocolApplied[0].targetDisease[0].text"}}
  - {name: date, emias: {at: occurrenceDateTime}}
  - {name: dose, emias: {at: "protocolApplied[0].doseNumberPositiveInt", or: ["protocolApplied[0].doseNumberString"]}}
  - {name: vaccine, emias: {at: vaccineCode.text}}
  - {name: series, emias: {at: lotNumber}}
  - {name: organization_oid, emias: {at: location.identifier.value}}
  - {name: reaction, emias: {at: "reaction[0].detail.display"}}
  - {name: doctor_snils, emias: {at: "performer[0].actor.identifier.value"}}
  - {name: doctor_last_name, emias: {at: "performer[0].actor.extension[url=urn:medmost:last-name].valueString"}}
  - {name: doctor_first_name, emias: {at: "performer[0].actor.extension[url=urn:medmost:first-name].valueString"}}
  - {name: doctor_patronymic, emias: {at: "performer[0].actor.extension[url=urn:medmost:patronymic].valueString"}}
  - {name: doctor_post, emias: {at: "performer[0].actor.extension[url=urn:medmost:post].valueString"}}
  - {name: vaccine_code, emias: {at: "vaccineCode.coding[0].code"}}
  - {name: group_code, emias: {at: "protocolApplied[0].targetDisease[0].coding[0].code"}}
  - {name: case_number, emias: {at: encounter.identifier.value}}
  - {name: card_number, emias: {at: "identifier[system=urn:medmost:card].value"}}
  - {name: access_label, emias: {at: "extension[url=urn:medmost:confidentiality].valueCode"}} # from meta.security
  - name: source_remarks # the connector combines primarySource, reportOrigin and note
    title: {ru: Дополнительные сведения, en: Additional information}
    fhir: Immunization.note
    data: health
    gosuslugi: {at: Дополнительные сведения, as: text}
    emias: {at: "extension[url=urn:medmost:remarks].valueString", as: text}
sample:
  emias:
    resourceType: Immunization
    status: completed
    patient: {identifier: {value: "7756410834123459"}}
    protocolApplied: [{doseNumberPositiveInt: 1, targetDisease: [{text: Грипп, coding: [{code: "9"}]}]}]
    occurrenceDateTime: "2026-10-05"
    vaccineCode: {text: Ультрикс Квадри, coding: [{code: "11050"}]}
    lotNumber: U120825
    location: {identifier: {value: 1.2.643.5.1.13.13.12.2.77.10425}}
    encounter: {identifier: {value: 261005-3459}}
    identifier: [{system: "urn:medmost:card", value: АК-123459}]
    performer:
      - actor:
          identifier: {value: "08765430300"}
          extension: [{url: "urn:medmost:last-name", valueString: Зверев}, {url: "urn:medmost:first-name", valueString: Артём}, {url: "urn:medmost:patronymic", valueString: Дмитриевич}, {url: "urn:medmost:post", valueString: "110"}]
    reaction: [{detail: {display: Без реакции}}]
