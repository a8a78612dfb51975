# A medical organization, or a subdivision that refers to its parent organization. EMIAS is authoritative.
kind: organization
collection: organizations
title: {ru: Организация, en: Organization}
fhir: Organization, Location
source: emias
creates: [gosuslugi]
key: [oid]
parents: {parent_oid: organization}
clinical_parts: {emias: {}} # no part contains clinical findings

fields:
  - name: oid
    title: {ru: OID, en: OID}
    fhir: Organization.identifier
    data: none
    nsi: 1.2.643.5.1.13.13.11.1461
    required: true
    gosuslugi: {at: OID, as: oid}
    emias: {at: oid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425.0.20901

  - name: full_name
    title: {ru: Полное наименование, en: Full name}
    fhir: Organization.name
    data: none
    required: true
    gosuslugi: {at: Полное наименование, as: text}
    emias: {at: nameFull, as: text}
    example: ГБУЗ «Городская поликлиника № 62 ДЗМ», филиал № 1

  - name: short_name
    title: {ru: Краткое наименование, en: Short name}
    fhir: Organization.alias
    data: none
    on_invalid: omit
    gosuslugi: {at: Краткое наименование, as: text}
    emias: {at: lpuShortName, as: text}
    example: ГП 62 Ф 1

  - name: parent_oid
    title: {ru: Головная организация, en: Parent organization}
    fhir: Organization.partOf
    data: none
    on_invalid: omit
    nsi: 1.2.643.5.1.13.13.11.1461
    gosuslugi: {at: Головная организация, as: oid}
    emias: {at: parentOid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425

  - name: type
    title: {ru: Тип, en: Type}
    fhir: Organization.type
    data: none
    on_invalid: omit
    gosuslugi: {at: Тип, as: text}
    emias: {at: type, as: text}
    example: Поликлиника

  - name: inn
    title: {ru: ИНН, en: INN}
    fhir: Organization.identifier
    data: none
    on_invalid: omit
    gosuslugi: {at: ИНН, as: inn}
    emias: {at: inn, as: inn}
    example: "7707083893"

  - name: ogrn
    title: {ru: ОГРН, en: OGRN}
    fhir: Organization.identifier
    data: none
    on_invalid: omit
    gosuslugi: {at: ОГРН, as: ogrn}
    emias: {at: ogrn, as: ogrn}
    example: "1027700132195"

  - name: kpp
    title: {ru: КПП, en: KPP}
    fhir: Organization.identifier
    data: none
    on_invalid: omit
    gosuslugi: {at: КПП, as: kpp}
    emias: {at: kpp, as: kpp}
    example: "773601001"

  - name: address
    title: {ru: Адрес, en: Address}
    fhir: Organization.address
    data: none
    on_invalid: omit
    gosuslugi: {at: Адрес, as: text}
    emias: {at: defaultAddress, as: text}
    example: г. Москва, ул. Красноармейская, д. 18

  - name: phone
    title: {ru: Телефон, en: Phone}
    fhir: Organization.telecom
    data: none
    on_invalid: omit
    gosuslugi: {at: Телефон, as: phone brackets}
    emias: {at: phone, as: phone}
    example: "+74956120000"

  - name: hours
    title: {ru: Часы работы, en: Hours}
    fhir: Location.hoursOfOperation
    data: none
    on_invalid: omit
    gosuslugi: {at: Часы работы, as: text}
    emias: {at: workTime, as: text}
    example: пн–пт 08:00–20:00, сб 09:00–18:00

  - name: latitude
    title: {ru: Широта, en: Latitude}
    fhir: Location.position.latitude
    data: none
    on_invalid: omit
    gosuslugi: {at: Широта, as: number comma}
    emias: {at: latitude, as: number}
    example: "55.8027"

  - name: longitude
    title: {ru: Долгота, en: Longitude}
    fhir: Location.position.longitude
    data: none
    on_invalid: omit
    gosuslugi: {at: Долгота, as: number comma}
    emias: {at: longitude, as: number}
    example: "37.5459"

  - name: active # EMIAS stores a closing date, which cannot be derived from this flag
    title: {ru: Действует, en: Active}
    fhir: Organization.active
    data: none
    required: true
    gosuslugi: {at: Действует, as: Да/Нет}
    emias: {at: deleteDate, as: not ended, writes: false, reason: {ru: ЕМИАС закрывает организации сама, en: EMIAS closes its organizations itself}}
    example: true

sample:
  gosuslugi:
    OID: 1.2.643.5.1.13.13.12.2.77.10425.0.20901
    Полное наименование: ГБУЗ «Городская поликлиника № 62 ДЗМ», филиал № 1
    Краткое наименование: ГП 62 Ф 1
    Головная организация: 1.2.643.5.1.13.13.12.2.77.10425
    Тип: Поликлиника
    ИНН: "7707083893"
    ОГРН: "1027700132195"
    КПП: "773601001"
    Адрес: г. Москва, ул. Красноармейская, д. 18
    Телефон: +7(495)6120000
    Часы работы: пн–пт 08:00–20:00, сб 09:00–18:00
    Широта: 55,8027
    Долгота: 37,5459
    Действует: Да
  emias:
    oid: 1.2.643.5.1.13.13.12.2.77.10425.0.20901
    nameFull: ГБУЗ «Городская поликлиника № 62 ДЗМ», филиал № 1
    lpuShortName: ГП 62 Ф 1
    parentOid: 1.2.643.5.1.13.13.12.2.77.10425
    type: Поликлиника
    inn: "7707083893"
    ogrn: "1027700132195"
    kpp: "773601001"
    defaultAddress: г. Москва, ул. Красноармейская, д. 18
    addressPointId: 42
    phone: "+74956120000"
    workTime: пн–пт 08:00–20:00, сб 09:00–18:00
    latitude: 55.8027
    longitude: 37.5459
