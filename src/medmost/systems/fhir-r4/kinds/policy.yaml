# A policy and its holder as one FHIR Patient.
extends: policy
constants:
  - {side: emias, at: resourceType, value: Patient, reason: {ru: ресурс FHIR, en: FHIR resource}}
moved_to: movedTo # the connector sets this for a Patient that was merged into another one
# The connector holds a record with a modifier element that it cannot interpret.
clinical_parts: {emias: {}}
fields:
  - name: policy_number
    emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/oms].value", or: [], as: policy number}
  - name: policy_type
    emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/oms].type.coding[system=urn:oid:1.2.643.5.1.13.13.99.2.245].code"}
  - {name: last_name, required: false, empty: null, emias: {at: "name[use=official].family"}}
  - {name: first_name, emias: {at: "name[use=official].given[0]"}}
  - {name: patronymic, emias: {at: "name[use=official].given[1]"}}
  - {name: birth_date, emias: {at: birthDate}}
  - name: sex
    emias: {at: gender}
    codes: {male: {emias: male}, female: {emias: female}}
    examples: [{value: female, gosuslugi: Женский, emias: female}]
  - {name: snils, emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/snils].value"}}
  - {name: phone, emias: {at: "telecom[system=phone].value"}}
  - {name: email, emias: {at: "telecom[system=email].value"}}
  - {name: insurer_code, emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/oms].assigner.identifier.value"}}
  - {name: insurer_name, emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/oms].assigner.display"}}
  - {name: valid_from, emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/oms].period.start"}}
  - {name: valid_to, emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/oms].period.end"}}
  - {name: clinic_oid, emias: {at: managingOrganization.identifier.value}}
  - name: status
    emias: {at: "identifier[system=https://fhir.ru/ig/core/systems/oms].use"}
    codes: {active: {emias: official}, closed: {emias: old}}
    examples: [{value: closed, gosuslugi: Погашен, emias: old}]
sample:
  emias:
    resourceType: Patient
    identifier:
      - system: https://fhir.ru/ig/core/systems/oms
        use: official
        value: "7756410834123459"
        type: {coding: [{system: urn:oid:1.2.643.5.1.13.13.99.2.245, code: "3"}]}
        period: {start: "2012-05-01", end: "2030-12-31"}
        assigner: {display: АО «Страховая компания», identifier: {value: "77013"}}
      - {system: https://fhir.ru/ig/core/systems/snils, value: "11223344595"}
    name: [{use: official, family: Воробьёва, given: [Алёна, Игоревна]}]
    gender: male
    birthDate: "1985-03-15"
    telecom: [{system: phone, value: "+79102206415"}, {system: email, value: alena@example.ru}]
    managingOrganization: {identifier: {value: 1.2.643.5.1.13.13.12.2.77.10425}}
