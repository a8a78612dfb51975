# A result as a DiagnosticReport with contained Observations.
extends: result
constants:
  - {side: emias, at: resourceType, value: DiagnosticReport, reason: {ru: ресурс FHIR, en: FHIR resource}}
# The connector converts every value[x], component and panel into the rows in `contained`.
clinical_parts:
  emias:
    observations: null
    .:
      ignore: [_*, meta, language, text, modifierExtension, basedOn, encounter, imagingStudy, media,
               result] # read by the connector
    contained:
      ignore: [_*, resourceType, id, meta, language, text, extension, modifierExtension, identifier, basedOn,
               partOf, category, encounter, effective*, issued, performer, method, specimen, device, derivedFrom,
               status, subject, note, bodySite] # read by the connector
    contained.valueQuantity: {ignore: [_*, id, extension, system, code]}
fields:
  - {name: document_id, emias: {at: "identifier[system=urn:medmost:document].value"}}
  - {name: policy_number, emias: {at: subject.identifier.value, or: []}}
  - name: category
    emias: {at: "category[0].coding[0].code"}
  - {name: title, emias: {at: code.text}}
  - {name: code, emias: {at: "code.coding[0].code"}}
  - name: status
    emias: {at: status}
    codes: {final: {emias: final}, preliminary: {emias: preliminary}, cancelled: {emias: cancelled}}
    examples: []
  - {name: taken_at, emias: {at: effectiveDateTime}}
  - {name: issued_at, emias: {at: issued}}
  - {name: organization_oid, emias: {at: "performer[type=Organization].identifier.value"}}
  - {name: doctor_name, emias: {at: "resultsInterpreter[0].display"}}
  - {name: conclusion, emias: {at: conclusion}}
  - {name: document_url, emias: {at: "presentedForm[0].url"}}
  - {name: doctor_snils, emias: {at: "resultsInterpreter[0].identifier.value"}}
  - {name: doctor_last_name, emias: {at: "resultsInterpreter[0].extension[url=urn:medmost:last-name].valueString"}}
  - {name: doctor_first_name, emias: {at: "resultsInterpreter[0].extension[url=urn:medmost:first-name].valueString"}}
  - {name: doctor_patronymic, emias: {at: "resultsInterpreter[0].extension[url=urn:medmost:patronymic].valueString"}}
  - {name: doctor_post, emias: {at: "resultsInterpreter[0].extension[url=urn:medmost:post].valueString"}}
  - {name: study_code, emias: {at: "extension[url=urn:medmost:study-code].valueString"}}
  - {name: specimen, emias: {at: "specimen[0].display"}}
  - {name: device, emias: {at: "extension[url=urn:medmost:device].valueString"}}
  - name: observations
    emias: {at: contained}
    rows:
      - {name: code, emias: {at: "code.coding[0].code"}}
      - {name: name, emias: {at: code.text}}
      - {name: value, emias: {at: valueQuantity.value, or: [valueString]}}
      - {name: unit, emias: {at: valueQuantity.unit}}
      - {name: low, emias: {at: "referenceRange[0].low.value"}}
      - {name: high, emias: {at: "referenceRange[0].high.value"}}
      - name: flag
        emias: {at: "interpretation[0].coding[0].code"}
        # The connector explains HL7's codes. In a local code system, these letters can mean anything.
        remarks: {S: null, I: null, R: null, NS: null, ND: null}
  - {name: access_label, emias: {at: "extension[url=urn:medmost:confidentiality].valueCode"}} # from meta.security
sample:
  emias:
    resourceType: DiagnosticReport
    identifier: [{system: "urn:medmost:document", value: 6f1b7c1e-6a55-4a0e-9a52-0c6f0d1d2b11}]
    subject: {identifier: {value: "7756410834123459"}}
    category: [{coding: [{code: LAB}]}]
    code: {text: Общий (клинический) анализ крови, coding: [{code: B03.016.002}]}
    status: final
    effectiveDateTime: "2026-11-20T08:10:00+03:00"
    issued: "2026-11-21T14:30:00+03:00"
    performer: [{type: Organization, identifier: {value: 1.2.643.5.1.13.13.12.2.77.10425}}]
    resultsInterpreter:
      - display: Зверев А. Д.
        identifier: {value: "08765430300"}
        extension: [{url: "urn:medmost:last-name", valueString: Зверев}, {url: "urn:medmost:first-name", valueString: Артём}, {url: "urn:medmost:patronymic", valueString: Дмитриевич}, {url: "urn:medmost:post", valueString: "35"}]
    specimen: [{display: Кровь венозная}]
    extension: [{url: "urn:medmost:device", valueString: XN-1000}]
    conclusion: Показатели в пределах нормы
    presentedForm: [{url: "https://lk.emias.example/document/6f1b7c1e"}]
    result: [{reference: "#1"}]
    contained:
      - resourceType: Observation
        id: "1"
        status: final
        code: {text: Гемоглобин общий, coding: [{code: "1017128"}]}
        valueQuantity: {value: 134.5, unit: г/л}
        referenceRange: [{low: {value: 120}, high: {value: 160}}]
        interpretation: [{coding: [{code: N}]}]
