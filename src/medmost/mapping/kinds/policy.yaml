# An OMS policy and its holder. Both systems can change it, and each field has its own owner.
kind: policy
collection: policies
title: {ru: Полис, en: Policy}
fhir: Coverage, Patient
key: [policy_number]
review: {gosuslugi: {deletes: all, fields: [policy_number]}} # the card belongs to the clinic
clinical_parts: {emias: {}} # no part contains clinical findings

fields:
  - name: policy_number # the ENP; old Moscow numbers (7700…) fail its check digit, so a mismatch is only a warning
    title: {ru: Номер полиса, en: Policy number}
    fhir: Coverage.identifier
    data: identity
    required: true
    owner: emias
    gosuslugi: {at: Номер полиса, as: policy number}
    emias: {at: policyNumber, or: [omsNumber, unitedNumber], as: policy number}
    example: "7756410834123459"
    examples:
      - value: "7700123456150385" # an old Moscow number, which is valid although it is not an ENP
        gosuslugi: "7700123456150385"
        emias: "7700123456150385"
        reads: {gosuslugi: [7700 1234 5615 0385], emias: [7700-1234-5615-0385]}
      - {value: "012345678", gosuslugi: "012345678", emias: "012345678"} # a temporary certificate

  - name: policy_type # NSI dictionary 1.2.643.5.1.13.13.99.2.245
    title: {ru: Вид полиса, en: Policy type}
    fhir: Coverage.type
    data: administrative
    nsi: 1.2.643.5.1.13.13.99.2.245
    required: true
    owner: person
    gosuslugi: {at: Вид полиса}
    emias: {at: policyType}
    codes:
      old: {gosuslugi: Полис ОМС старого образца, emias: "1"}
      temporary: {gosuslugi: Временное свидетельство, emias: "2"}
      single: {gosuslugi: Полис ОМС единого образца, emias: "3"}
    example: single
    examples:
      - {value: old, gosuslugi: Полис ОМС старого образца, emias: "1"}
      - {value: temporary, gosuslugi: Временное свидетельство, emias: "2"}

  - name: last_name
    title: {ru: Фамилия, en: Last name}
    fhir: Patient.name.family
    data: identity
    required: true
    empty: "-"
    owner: person
    gosuslugi: {at: Фамилия, as: name}
    emias: {at: lastName, as: name}
    example: Воробьёва

  - name: first_name
    title: {ru: Имя, en: First name}
    fhir: Patient.name.given
    data: identity
    empty: "-"
    owner: person
    gosuslugi: {at: Имя, as: name}
    emias: {at: firstName, as: name}
    example: Алёна

  - name: patronymic
    title: {ru: Отчество, en: Patronymic}
    fhir: Patient.name.given
    data: identity
    owner: person
    gosuslugi: {at: Отчество, as: name}
    emias: {at: secondName, as: name}
    example: Игоревна
    examples:
      - {value: null, reads: {gosuslugi: ["", "-", нет, Отсутствует, null], emias: ["", "-", б/о, null]}}

  - name: birth_date
    title: {ru: Дата рождения, en: Date of birth}
    fhir: Patient.birthDate
    data: identity
    required: true
    owner: person
    gosuslugi: {at: Дата рождения, as: date DD.MM.YYYY}
    emias: {at: birthDate, as: date ISO}
    example: "1985-03-15"
    examples:
      - {value: 2000-02-29, gosuslugi: 29.02.2000, emias: 2000-02-29, reads: {emias: ["2000-02-29T00:00:00"]}}
      - {value: 1900-01-01, gosuslugi: 01.01.1900, emias: 1900-01-01}

  - name: sex
    title: {ru: Пол, en: Sex}
    fhir: Patient.gender
    data: identity
    nsi: 1.2.643.5.1.13.13.11.1040
    required: true
    owner: person
    gosuslugi: {at: Пол}
    emias: {at: sex}
    codes:
      male: {gosuslugi: Мужской, emias: M}
      female: {gosuslugi: Женский, emias: F}
    example: male
    examples:
      - {value: female, gosuslugi: Женский, emias: F}

  - name: snils
    title: {ru: СНИЛС, en: SNILS}
    fhir: Patient.identifier
    data: identity
    on_invalid: omit
    owner: person
    gosuslugi: {at: СНИЛС, as: snils dashed}
    emias: {at: snils, as: snils}
    example: "11223344595"
    examples:
      - value: "00066666625" # too old to have check digits
        gosuslugi: 000-666-666 25
        emias: "00066666625"
        reads: {gosuslugi: ["00066666625"], emias: [000-666-666 25]}

  - name: phone
    title: {ru: Телефон, en: Phone}
    fhir: Patient.telecom
    data: contact
    on_invalid: omit
    owner: gosuslugi
    gosuslugi: {at: Телефон, as: phone brackets}
    emias: {at: phone, as: phone}
    example: "+79102206415"
    examples:
      - value: "+74956120000"
        gosuslugi: +7(495)6120000
        emias: "+74956120000"
        reads: {gosuslugi: [8 (495) 612-00-00], emias: ["84956120000", "4956120000", 4956120000]}
      - {value: "+375291234567", gosuslugi: "+375291234567", emias: "+375291234567"}

  - name: email
    title: {ru: Электронная почта, en: E-mail}
    fhir: Patient.telecom
    data: contact
    on_invalid: omit
    owner: gosuslugi
    gosuslugi: {at: Электронная почта, as: email}
    emias: {at: email, as: email}
    example: alena@example.ru

  - name: insurer_code
    title: {ru: Код страховой организации, en: Insurer code}
    fhir: Coverage.payor
    data: administrative
    on_invalid: omit
    nsi: 1.2.643.5.1.13.13.99.2.183
    owner: emias
    gosuslugi: {at: Код страховой организации, as: code}
    emias: {at: insurer.code, as: code}
    example: "77013"

  - name: insurer_name
    title: {ru: Страховая организация, en: Insurer}
    fhir: Coverage.payor
    data: administrative
    on_invalid: omit
    owner: emias
    gosuslugi: {at: Страховая организация, as: text}
    emias: {at: insurer.name, as: text}
    example: АО «Страховая компания»

  - name: valid_from
    title: {ru: Дата выдачи, en: Valid from}
    fhir: Coverage.period.start
    data: administrative
    on_invalid: omit
    owner: emias
    gosuslugi: {at: Дата выдачи, as: date DD.MM.YYYY}
    emias: {at: validFrom, as: date ISO}
    example: "2012-05-01"

  - name: valid_to
    title: {ru: Действует до, en: Valid to}
    fhir: Coverage.period.end
    data: administrative
    on_invalid: omit
    owner: emias
    gosuslugi: {at: Действует до, as: date DD.MM.YYYY}
    emias: {at: validTo, as: date ISO}
    example: "2030-12-31"

  - name: clinic_oid
    title: {ru: Поликлиника прикрепления, en: Clinic of attachment}
    fhir: Patient.managingOrganization
    data: administrative
    on_invalid: omit
    nsi: 1.2.643.5.1.13.13.11.1461
    owner: emias
    gosuslugi: {at: Поликлиника прикрепления, as: oid}
    emias: {at: attachment.lpuOid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425

  - name: status
    title: {ru: Статус, en: Status}
    fhir: Coverage.status
    data: administrative
    required: true
    owner: emias
    gosuslugi: {at: Статус}
    emias: {at: status}
    codes:
      active: {gosuslugi: Действует, emias: ACTIVE}
      closed: {gosuslugi: Погашен, emias: CLOSED}
    example: active
    examples:
      - {value: closed, gosuslugi: Погашен, emias: CLOSED}

sample:
  gosuslugi:
    Номер полиса: "7756410834123459"
    Вид полиса: Полис ОМС единого образца
    Фамилия: Воробьёва
    Имя: Алёна
    Отчество: Игоревна
    Дата рождения: 15.03.1985
    Пол: Мужской
    СНИЛС: 112-233-445 95
    Телефон: +7(910)2206415
    Электронная почта: alena@example.ru
    Код страховой организации: "77013"
    Страховая организация: АО «Страховая компания»
    Дата выдачи: 01.05.2012
    Действует до: 31.12.2030
    Поликлиника прикрепления: 1.2.643.5.1.13.13.12.2.77.10425
    Статус: Действует
    Примечание портала: проверено # an unmapped field, which is preserved
  emias:
    policyNumber: "7756410834123459"
    policyType: "3"
    lastName: Воробьёва
    firstName: Алёна
    secondName: Игоревна
    birthDate: 1985-03-15
    sex: M
    snils: "11223344595"
    phone: "+79102206415"
    email: alena@example.ru
    insurer: {code: "77013", name: АО «Страховая компания», region: 77}
    validFrom: 2012-05-01
    validTo: 2030-12-31
    attachment: {lpuOid: 1.2.643.5.1.13.13.12.2.77.10425}
    status: ACTIVE
    ehrId: e-1
