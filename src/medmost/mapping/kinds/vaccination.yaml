# An administered vaccination. EMIAS is authoritative, but has no natural identifier for it.
kind: vaccination
collection: vaccinations
title: {ru: Прививка, en: Vaccination}
fhir: Immunization
source: emias
creates: [gosuslugi]
key: [policy_number, infection, date, dose]
key_fallback: [vaccine]
personal: true
patient: policy_number
clinical: true
parents: {policy_number: policy, organization_oid: organization}
clinical_parts:
  emias:
    .: {ignore: [ehrId, age]}

fields:
  - name: policy_number
    title: {ru: Номер полиса, en: Policy number}
    fhir: Immunization.patient
    data: identity
    required: true
    gosuslugi: {at: Номер полиса, as: policy number}
    emias: {at: policyNumber, or: [omsNumber, unitedNumber], as: policy number}
    example: "7756410834123459"

  - name: infection
    title: {ru: Инфекция, en: Infection}
    fhir: Immunization.protocolApplied.targetDisease
    data: health
    required_unless: vaccine
    on_missing: report
    empty: не указана
    gosuslugi: {at: Инфекция, as: text}
    emias: {at: infectionName, as: text}
    example: Грипп

  - name: date
    title: {ru: Дата вакцинации, en: Date}
    fhir: Immunization.occurrence[x]
    data: health
    required: true
    partial_dates: true
    gosuslugi: {at: Дата вакцинации, as: date DD.MM.YYYY}
    emias: {at: dateVaccination, as: date ISO}
    example: "2026-10-05"

  - name: dose
    title: {ru: Доза, en: Dose}
    fhir: Immunization.protocolApplied.doseNumber[x]
    data: health
    on_missing: report
    empty: не указана
    gosuslugi: {at: Доза, as: whole text}
    emias: {at: doseNumber, as: whole}
    words: true
    example: 1
    examples:
      - {value: V1, gosuslugi: V1, emias: V1} # V1 is the first dose of a course, and RV1 is the first booster

  - name: vaccine
    title: {ru: Вакцина, en: Vaccine}
    fhir: Immunization.vaccineCode
    data: health
    gosuslugi: {at: Вакцина, as: text}
    emias: {at: vaccineName, as: text}
    example: Ультрикс Квадри

  - name: series
    title: {ru: Серия, en: Series}
    fhir: Immunization.lotNumber
    data: health
    gosuslugi: {at: Серия, as: code}
    emias: {at: series, as: code}
    example: U120825

  - name: organization_oid
    title: {ru: OID организации, en: Organization OID}
    fhir: Immunization.performer
    data: health
    on_invalid: omit
    nsi: 1.2.643.5.1.13.13.11.1461
    gosuslugi: {at: OID организации, as: oid}
    emias: {at: lpuOid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425

  - name: reaction
    title: {ru: Реакция, en: Reaction}
    fhir: Immunization.reaction
    data: health
    gosuslugi: {at: Реакция, as: text}
    emias: {at: reactionKind, as: text}
    example: Без реакции

  # Additional data for signed documents. The Gosuslugi exchange API has no fields for it.
  - name: doctor_snils
    title: {ru: СНИЛС врача, en: Doctor's SNILS}
    fhir: Immunization.performer
    data: identity
    on_invalid: omit
    emias: {at: doctor.snils, as: text}
    example: "08765430300"

  - name: doctor_last_name
    title: {ru: Фамилия врача, en: Doctor's last name}
    fhir: Immunization.performer
    data: identity
    on_invalid: omit
    emias: {at: doctor.lastName, as: text}
    example: Зверев

  - name: doctor_first_name
    title: {ru: Имя врача, en: Doctor's first name}
    fhir: Immunization.performer
    data: identity
    on_invalid: omit
    emias: {at: doctor.firstName, as: text}
    example: Артём

  - name: doctor_patronymic
    title: {ru: Отчество врача, en: Doctor's patronymic}
    fhir: Immunization.performer
    data: identity
    on_invalid: omit
    emias: {at: doctor.secondName, as: text}
    example: Дмитриевич

  - name: doctor_post
    title: {ru: Должность врача, en: Doctor's post}
    fhir: Immunization.performer
    data: health
    on_invalid: omit
    nsi: 1.2.643.5.1.13.13.11.1002
    emias: {at: doctor.post, as: text}
    example: "110"

  - name: vaccine_code
    title: {ru: Код вакцины, en: Vaccine code}
    fhir: Immunization.vaccineCode
    data: health
    nsi: 1.2.643.5.1.13.13.11.1078
    emias: {at: vaccineCode, as: text}
    example: "11050"

  - name: group_code
    title: {ru: Группа прививок, en: Group of vaccinations}
    fhir: Immunization.protocolApplied.targetDisease
    data: health
    nsi: 1.2.643.5.1.13.13.99.2.848
    emias: {at: groupCode, as: text}
    example: "9"

  - name: case_number
    title: {ru: Номер случая, en: Case number}
    fhir: Immunization.encounter
    data: health
    on_invalid: omit
    emias: {at: caseNumber, as: text}
    example: 261005-3459

  - name: card_number
    title: {ru: Номер карты, en: Card number}
    fhir: Immunization.encounter
    data: health
    on_invalid: omit
    emias: {at: cardNumber, as: text}
    example: АК-123459

  - name: access_label
    title: {ru: Конфиденциальность, en: Confidentiality}
    fhir: Immunization.meta.security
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
    Инфекция: Грипп
    Дата вакцинации: 05.10.2026
    Доза: "1"
    Вакцина: Ультрикс Квадри
    Серия: U120825
    OID организации: 1.2.643.5.1.13.13.12.2.77.10425
    Реакция: Без реакции
  emias:
    policyNumber: "7756410834123459"
    infectionName: Грипп
    dateVaccination: 2026-10-05
    doseNumber: 1
    vaccineName: Ультрикс Квадри
    series: U120825
    lpuOid: 1.2.643.5.1.13.13.12.2.77.10425
    reactionKind: Без реакции
    doctor: {snils: "08765430300", lastName: Зверев, firstName: Артём, secondName: Дмитриевич, post: "110"}
    vaccineCode: "11050"
    groupCode: "9"
    caseNumber: 261005-3459
    cardNumber: АК-123459
    age: 41
