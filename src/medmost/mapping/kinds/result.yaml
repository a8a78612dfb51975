# A laboratory test or a diagnostic study, with its observations. EMIAS is authoritative.
kind: result
collection: results
title: {ru: Результат исследования, en: Result}
fhir: DiagnosticReport, Observation
source: emias
creates: [gosuslugi]
key: [document_id]
personal: true
patient: policy_number
clinical: true
parents: {policy_number: policy, organization_oid: organization}
clinical_parts:
  emias:
    .: {ignore: [ehrId]}
    observations: {ignore: [device]}

fields:
  - name: document_id
    title: {ru: Номер документа, en: Document id}
    fhir: DiagnosticReport.identifier
    data: administrative
    required: true
    gosuslugi: {at: Номер документа, as: code}
    emias: {at: documentId, as: code}
    example: 6f1b7c1e-6a55-4a0e-9a52-0c6f0d1d2b11

  - name: policy_number
    title: {ru: Номер полиса, en: Policy number}
    fhir: DiagnosticReport.subject
    data: identity
    required: true
    gosuslugi: {at: Номер полиса, as: policy number}
    emias: {at: policyNumber, or: [omsNumber, unitedNumber], as: policy number}
    example: "7756410834123459"

  - name: category
    title: {ru: Категория, en: Category}
    fhir: DiagnosticReport.category
    data: health
    on_missing: report
    on_invalid: omit
    gosuslugi: {at: Категория}
    emias: {at: type}
    codes:
      laboratory: {gosuslugi: Лабораторное, emias: LAB}
      diagnostic: {gosuslugi: Диагностическое, emias: DIAG}
    example: laboratory
    examples:
      - {value: diagnostic, gosuslugi: Диагностическое, emias: DIAG}

  - name: title
    title: {ru: Наименование, en: Title}
    fhir: DiagnosticReport.code
    data: health
    empty: "-"
    gosuslugi: {at: Наименование, as: text}
    emias: {at: title, as: text}
    example: Общий (клинический) анализ крови

  - name: code # NSI dictionary 1.2.643.5.1.13.13.11.1070
    title: {ru: Код услуги, en: Service code}
    fhir: DiagnosticReport.code
    data: health
    nsi: 1.2.643.5.1.13.13.11.1070
    gosuslugi: {at: Код услуги, as: code}
    emias: {at: serviceCode, as: code}
    example: B03.016.002

  - name: status
    title: {ru: Статус, en: Status}
    fhir: DiagnosticReport.status
    data: health
    required: true
    gosuslugi: {at: Статус}
    emias: {at: status}
    codes:
      final: {gosuslugi: Готов, emias: FINAL}
      preliminary: {gosuslugi: Предварительный, emias: PRELIMINARY}
      cancelled: {gosuslugi: Отменён, emias: CANCELLED}
    example: final
    examples:
      - {value: preliminary, gosuslugi: Предварительный, emias: PRELIMINARY}
      - {value: cancelled, gosuslugi: Отменён, emias: CANCELLED}

  - name: taken_at
    title: {ru: Дата взятия, en: Collection time}
    fhir: DiagnosticReport.effective[x]
    data: health
    gosuslugi: {at: Дата взятия, as: time or date DD.MM.YYYY}
    emias: {at: collectedAt, as: time or date ISO}
    example: "2026-11-20T08:10:00+03:00"

  - name: issued_at
    title: {ru: Дата выдачи, en: Issued}
    fhir: DiagnosticReport.issued
    data: health
    gosuslugi: {at: Дата выдачи, as: time or date DD.MM.YYYY}
    emias: {at: issuedAt, as: time or date ISO}
    example: "2026-11-21T14:30:00+03:00"

  - name: organization_oid
    title: {ru: OID организации, en: Organization OID}
    fhir: DiagnosticReport.performer
    data: health
    on_invalid: omit
    nsi: 1.2.643.5.1.13.13.11.1461
    gosuslugi: {at: OID организации, as: oid}
    emias: {at: lpuOid, as: oid}
    example: 1.2.643.5.1.13.13.12.2.77.10425

  - name: doctor_name
    title: {ru: Врач, en: Doctor}
    fhir: DiagnosticReport.resultsInterpreter
    data: identity
    on_invalid: omit
    gosuslugi: {at: Врач, as: text}
    emias: {at: doctorFio, as: text}
    example: Зверев А. Д.

  - name: conclusion
    title: {ru: Заключение, en: Conclusion}
    fhir: DiagnosticReport.conclusion
    data: health
    gosuslugi: {at: Заключение, as: text}
    emias: {at: conclusion, as: text}
    example: Показатели в пределах нормы

  - name: document_url
    title: {ru: Ссылка, en: Link}
    fhir: DiagnosticReport.presentedForm
    data: health
    gosuslugi: {at: Ссылка, as: text}
    emias: {at: documentUrl, as: text}
    example: https://lk.emias.example/document/6f1b7c1e

  - name: observations
    title: {ru: Показатели, en: Observations}
    fhir: DiagnosticReport.result
    data: health
    remarks_in: conclusion
    gosuslugi: {at: Показатели}
    emias: {at: observations}
    row_key: [code, name]
    rows:
      - name: code # the federal list of laboratory tests (ФСЛИ), NSI dictionary 1.2.643.5.1.13.13.11.1080
        title: {ru: Код, en: Code}
        fhir: Observation.code
        data: health
        nsi: 1.2.643.5.1.13.13.11.1080
        gosuslugi: {at: Код, as: code}
        emias: {at: code, as: code}
        example: "1017128"
      - name: name
        title: {ru: Показатель, en: Name}
        fhir: Observation.code
        data: health
        required: true
        gosuslugi: {at: Показатель, as: text}
        emias: {at: name, as: text}
        example: Гемоглобин общий
      - name: value
        title: {ru: Значение, en: Value}
        fhir: Observation.value[x]
        data: health
        gosuslugi: {at: Значение, as: number comma}
        emias: {at: value, as: number}
        words: true
        example: "134.5"
        examples:
          - {value: "0", gosuslugi: "0", emias: 0}
          - {value: "-5.4", gosuslugi: "-5,4", emias: -5.4, reads: {gosuslugi: ["-5.4"], emias: ["-5,4"]}}
          - {value: "5.0", gosuslugi: "5,0", emias: 5.0, reads: {emias: ["5.0", "5,0"]}}
          - {value: не обнаружено, gosuslugi: не обнаружено, emias: не обнаружено}
          - {value: <0.5, gosuslugi: <0.5, emias: <0.5}
          - {value: "1:160", gosuslugi: "1:160", emias: "1:160"}
      - name: unit
        title: {ru: Единица, en: Unit}
        fhir: Observation.value[x]
        data: health
        nsi: 1.2.643.5.1.13.13.11.1358
        gosuslugi: {at: Единица, as: text}
        emias: {at: unit, as: text}
        example: г/л
      - name: low
        title: {ru: Нижняя граница, en: Low}
        fhir: Observation.referenceRange.low
        data: health
        gosuslugi: {at: Нижняя граница, as: number comma}
        emias: {at: low, as: number}
        words: true
        example: "120"
      - name: high
        title: {ru: Верхняя граница, en: High}
        fhir: Observation.referenceRange.high
        data: health
        gosuslugi: {at: Верхняя граница, as: number comma}
        emias: {at: high, as: number}
        words: true
        example: "160"
      - name: flag
        title: {ru: Отклонение, en: Flag}
        fhir: Observation.interpretation
        data: health
        nsi: 1.2.643.5.1.13.13.99.2.257
        gosuslugi: {at: Отклонение}
        emias: {at: interpretation}
        codes:
          # Analyzers and HL7 use their own flags. LL and HH mark critical values.
          normal: {gosuslugi: Нет, emias: {writes: N, reads: [норма, "="]}}
          low: {gosuslugi: Ниже, emias: {writes: L, reads: [LL, "↓", "↓↓", "<", "-", ниже нормы]}}
          high: {gosuslugi: Выше, emias: {writes: H, reads: [HH, "↑", "↑↑", ">", "+", выше нормы]}}
          abnormal: {gosuslugi: Есть, emias: {writes: A, reads: [AA, "*", "**", "!", отклонение от нормы]}}
        remarks:
          LL: критически низкое значение
          ↓↓: критически низкое значение
          HH: критически высокое значение
          ↑↑: критически высокое значение
          AA: критическое отклонение
          "**": критическое отклонение
          S: чувствителен
          SDD: чувствителен в зависимости от дозы
          I: промежуточная чувствительность
          R: устойчив
          NS: нечувствителен
          POS: положительно
          NEG: отрицательно
          DET: обнаружено
          ND: не обнаружено
          IND: неопределённый результат
        example: normal
        examples:
          - {value: low, gosuslugi: Ниже, emias: L}
          - {value: high, gosuslugi: Выше, emias: H, reads: {emias: [HH, "↑"]}}
          - {value: abnormal, gosuslugi: Есть, emias: A, reads: {emias: ["*"]}}

  # Additional data for signed documents. The Gosuslugi exchange API has no fields for it.
  - name: doctor_snils
    title: {ru: СНИЛС врача, en: Doctor's SNILS}
    fhir: DiagnosticReport.resultsInterpreter
    data: identity
    on_invalid: omit
    emias: {at: doctor.snils, as: text}
    example: "08765430300"

  - name: doctor_last_name
    title: {ru: Фамилия врача, en: Doctor's last name}
    fhir: DiagnosticReport.resultsInterpreter
    data: identity
    on_invalid: omit
    emias: {at: doctor.lastName, as: text}
    example: Зверев

  - name: doctor_first_name
    title: {ru: Имя врача, en: Doctor's first name}
    fhir: DiagnosticReport.resultsInterpreter
    data: identity
    on_invalid: omit
    emias: {at: doctor.firstName, as: text}
    example: Артём

  - name: doctor_patronymic
    title: {ru: Отчество врача, en: Doctor's patronymic}
    fhir: DiagnosticReport.resultsInterpreter
    data: identity
    on_invalid: omit
    emias: {at: doctor.secondName, as: text}
    example: Дмитриевич

  - name: doctor_post
    title: {ru: Должность врача, en: Doctor's post}
    fhir: DiagnosticReport.resultsInterpreter
    data: health
    on_invalid: omit
    nsi: 1.2.643.5.1.13.13.11.1002
    emias: {at: doctor.post, as: text}
    example: "35"

  - name: study_code
    title: {ru: Код исследования, en: Study code}
    fhir: DiagnosticReport.code
    data: health
    nsi: 1.2.643.5.1.13.13.11.1471
    emias: {at: studyCode, as: text}

  - name: specimen
    title: {ru: Биоматериал, en: Specimen}
    fhir: DiagnosticReport.specimen
    data: health
    nsi: 1.2.643.5.1.13.13.99.2.1019
    emias: {at: specimen, as: text}
    example: Кровь венозная

  - name: device
    title: {ru: Прибор, en: Device}
    fhir: DiagnosticReport.result
    data: health
    on_invalid: omit
    emias: {at: device, as: text}
    example: XN-1000

  - name: cancel_reason
    title: {ru: Причина отмены, en: Reason of the cancellation}
    fhir: DiagnosticReport.conclusion
    data: health
    nsi: 1.2.643.5.1.13.13.99.2.1063
    emias: {at: cancelReason, as: text}

  - name: access_label
    title: {ru: Конфиденциальность, en: Confidentiality}
    fhir: DiagnosticReport.meta.security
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
    Номер документа: 6f1b7c1e-6a55-4a0e-9a52-0c6f0d1d2b11
    Номер полиса: "7756410834123459"
    Категория: Лабораторное
    Наименование: Общий (клинический) анализ крови
    Код услуги: B03.016.002
    Статус: Готов
    Дата взятия: 20.11.2026 08:10
    Дата выдачи: 21.11.2026 14:30
    OID организации: 1.2.643.5.1.13.13.12.2.77.10425
    Врач: Зверев А. Д.
    Заключение: Показатели в пределах нормы
    Ссылка: https://lk.emias.example/document/6f1b7c1e
    Показатели:
      - Код: "1017128"
        Показатель: Гемоглобин общий
        Значение: 134,5
        Единица: г/л
        Нижняя граница: "120"
        Верхняя граница: "160"
        Отклонение: Нет
  emias:
    documentId: 6f1b7c1e-6a55-4a0e-9a52-0c6f0d1d2b11
    policyNumber: "7756410834123459"
    type: LAB
    title: Общий (клинический) анализ крови
    serviceCode: B03.016.002
    status: FINAL
    collectedAt: 2026-11-20T08:10:00+03:00
    issuedAt: 2026-11-21T14:30:00+03:00
    lpuOid: 1.2.643.5.1.13.13.12.2.77.10425
    doctorFio: Зверев А. Д.
    doctor: {snils: "08765430300", lastName: Зверев, firstName: Артём, secondName: Дмитриевич, post: "35"}
    specimen: Кровь венозная
    device: XN-1000
    conclusion: Показатели в пределах нормы
    documentUrl: https://lk.emias.example/document/6f1b7c1e
    observations:
      - code: "1017128"
        name: Гемоглобин общий
        value: 134.5
        unit: г/л
        low: 120
        high: 160
        interpretation: N
        device: XN-1000
