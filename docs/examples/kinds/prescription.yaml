# Рецепт: пример собственного типа данных. Скопируйте файл в kinds/ каталога настроек. Стенду нужен prescriptions.yaml.
# A prescription: an example of a custom data type. Copy this file to kinds/. The simulator needs prescriptions.yaml.
kind: prescription
collection: prescriptions
title: {ru: Рецепт, en: Prescription}
fhir: MedicationRequest
key: [number]
personal: true
patient: policy_number
parents: {policy_number: policy, organization_oid: organization}
final: {status: [completed, cancelled]}

fields:
  - name: number
    title: {ru: Номер рецепта, en: Prescription number}
    fhir: MedicationRequest.identifier
    data: health
    required: true
    owner: emias
    gosuslugi: {at: Номер рецепта, as: code}
    emias: {at: prescriptionNumber, as: code}
    example: 77Р-0000001

  - name: policy_number
    title: {ru: Номер полиса, en: Policy number}
    fhir: MedicationRequest.subject
    data: identity
    required: true
    owner: person
    gosuslugi: {at: Номер полиса, as: policy number}
    emias: {at: policyNumber, as: policy number}
    example: "7756410834123459"

  - name: medication
    title: {ru: Препарат, en: Medication}
    fhir: MedicationRequest.medication[x]
    data: health
    required: true
    owner: emias
    gosuslugi: {at: Препарат, as: text}
    emias: {at: medication.name, as: text}
    example: Метформин

  - name: dosage
    title: {ru: Способ применения, en: Dosage}
    fhir: MedicationRequest.dosageInstruction
    data: health
    owner: emias
    gosuslugi: {at: Способ применения, as: text}
    emias: {at: dosageInstruction, as: text}
    example: 1 таблетка утром

  - name: quantity
    title: {ru: Количество упаковок, en: Packages}
    fhir: MedicationRequest.dispenseRequest
    data: health
    owner: emias
    gosuslugi: {at: Количество упаковок, as: whole text}
    emias: {at: quantity, as: whole}
    example: 2

  - name: prescribed_on
    title: {ru: Дата выписки, en: Prescribed on}
    fhir: MedicationRequest.authoredOn
    data: health
    required: true
    owner: emias
    gosuslugi: {at: Дата выписки, as: date DD.MM.YYYY}
    emias: {at: authoredOn, as: date ISO}
    example: "2026-11-01"

  - name: valid_to
    title: {ru: Действителен до, en: Valid to}
    fhir: MedicationRequest.dispenseRequest
    data: health
    owner: emias
    gosuslugi: {at: Действителен до, as: date DD.MM.YYYY}
    emias: {at: validTo, as: date ISO}
    example: "2026-12-31"

  - name: organization_oid
    title: {ru: OID организации, en: Organization OID}
    fhir: MedicationRequest.requester
    data: health
    owner: emias
    gosuslugi: {at: OID организации, as: oid}
    emias: {at: lpuOid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425

  - name: doctor_name
    title: {ru: Врач, en: Doctor}
    fhir: MedicationRequest.requester
    data: identity
    owner: emias
    gosuslugi: {at: Врач, as: text}
    emias: {at: doctorFio, as: text}
    example: Зверев А. Д.

  - name: status
    title: {ru: Статус, en: Status}
    fhir: MedicationRequest.status
    data: health
    required: true
    owner: emias
    style: forward
    order: {active: [completed, cancelled]}
    gosuslugi: {at: Статус}
    emias: {at: status}
    codes:
      active: {gosuslugi: Действует, emias: ACTIVE}
      completed: {gosuslugi: Отпущен, emias: COMPLETED}
      cancelled: {gosuslugi: Аннулирован, emias: CANCELLED}
    example: active
    examples:
      - {value: completed, gosuslugi: Отпущен, emias: COMPLETED}
      - {value: cancelled, gosuslugi: Аннулирован, emias: CANCELLED}

  - name: comment
    title: {ru: Комментарий пациента, en: Patient's comment}
    fhir: MedicationRequest.note
    data: health
    owner: gosuslugi
    gosuslugi: {at: Комментарий пациента, as: text}
    emias: {at: patientComment, as: text}
    example: Прошу продлить
