# Рецепты: дополнительная коллекция для стенда. Это пример по образцу FHIR R4 MedicationRequest, а не спецификация.
# Prescriptions: a custom collection for the simulator. It is an example based on FHIR R4 MedicationRequest, not a specification.
collection: prescriptions
kind: prescription
title: Рецепты
key: [number]
fields:
  number:
    type: identifier
    emias: prescriptionNumber
    gosuslugi: Номер рецепта
    required: true
    make: {serial: "77Р-{:07d}"}
  policy_number:
    type: policy
    emias: policyNumber
    gosuslugi: Номер полиса
    required: true
    refers: policies
    make: patient
  medication:
    type: text
    emias: medication.name
    gosuslugi: Препарат
    required: true
    make: {one_of: [Амоксициллин, Метформин, Лозартан, Бисопролол, Левотироксин натрия, Аторвастатин]}
  dosage:
    type: text
    emias: dosageInstruction
    gosuslugi: Способ применения
    make: {one_of: [1 таблетка утром, 1 таблетка 2 раза в день, по схеме, 1 капсула после еды]}
  quantity:
    type: integer
    emias: quantity
    gosuslugi: Количество упаковок
    make: {number: [1, 6]}
  prescribed_on:
    type: date
    emias: authoredOn
    gosuslugi: Дата выписки
    required: true
    make: {days_ago: [1, 300]}
  valid_to:
    type: date
    emias: validTo
    gosuslugi: Действителен до
    make: {days_ahead: [5, 90]}
    share: 0.8
  organization_oid:
    type: oid
    emias: lpuOid
    gosuslugi: OID организации
    refers: organizations
    make: clinic
  doctor:
    type: text
    emias: doctorFio
    gosuslugi: Врач
    make: doctor_name
  status:
    type: code
    emias: status
    gosuslugi: Статус
    required: true
    codes:
      active: {emias: ACTIVE, gosuslugi: Действует}
      completed: {emias: COMPLETED, gosuslugi: Отпущен}
      cancelled: {emias: CANCELLED, gosuslugi: Аннулирован}
    onward:
      active: [completed, cancelled]
      completed: []
      cancelled: []
    make: {one_of: [active, active, completed]}
  comment:
    type: text
    emias: patientComment
    gosuslugi: Комментарий пациента
    make: {one_of: [Прошу продлить, Получу сам, Нужен электронный рецепт]}
    share: 0.4
world:
  per_person: 0.5
  flow: both
  differ: {dosage: emias, quantity: emias, comment: gosuslugi}
