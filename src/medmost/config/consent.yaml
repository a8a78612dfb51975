# Согласие гражданина и условия его отзыва. Перед запуском текст должен проверить юрист оператора.
# Изменения в templates/consent.yaml действуют без перезапуска. При каждом изменении текста меняйте version.
# Поля в фигурных скобках medmost заполняет по настройкам, поэтому удалять их нельзя.
#
# The citizen's consent and the terms of its withdrawal. Have the data controller's lawyer review the text.
# Changes to templates/consent.yaml apply without a restart. Change `version` whenever you change the text.
# medmost fills in the placeholders in braces from the settings, so they must not be removed.
version: "2026-12-1"

ru:
  consent: |
    Согласие на передачу сведений между Госуслугами и ЕМИАС
    Редакция {version}

    Я, пользователь подтверждённой учётной записи Госуслуг, свободно, своей волей и в своём интересе даю
    оператору — {operator} — согласие на обработку персональных данных, связанных с выбранным мною полисом ОМС,
    в том числе сведений о состоянии здоровья.

    Цель обработки: обмен сведениями между порталом Госуслуг и {emias}, чтобы они были доступны мне в личном
    кабинете, а мои действия в личном кабинете — поликлинике.

    Состав данных: фамилия, имя, отчество, дата рождения, пол, СНИЛС, номер полиса, а также:
    {records}

    Действия с данными: сбор, запись, сопоставление, уточнение, хранение в зашифрованном виде, передача,
    блокирование, удаление. Решения о моём лечении на основании исключительно автоматизированной обработки
    не принимаются.

    Получатели данных:
    {recipients}

    Согласие действует до отзыва. Отозвать его можно на этом сайте в любое время. Передача на основании согласия
    прекращается не позднее чем через минуту, а копии медицинских записей у оператора удаляются, кроме указанных
    ниже. Уже переданные сведения остаются у получателей.

    После отзыва продолжается:
    {continues}

    После отзыва оператор хранит:
    {retained}

    Если я даю согласие за ребёнка, я подтверждаю, что являюсь его законным представителем.

    Отказ от согласия не ограничивает запись к врачу и получение медицинской помощи.
  phrases:
    emias: Единой медицинской информационно-аналитической системой Москвы (ЕМИАС)
    emias_replaced: системой ЕМИАС
    nothing: ничего
    no_basis: оператор его не указал; запросите его в службе поддержки
    record_visit: записи на приём к врачу
    record_result: результаты анализов и исследований с показателями и заключением
    record_vaccination: сведения о прививках
    record_request: заявления с их статусами и историей
    recipient_gosuslugi: портал Госуслуг
    recipient_emias: ЕМИАС
    recipient_remd: >-
      Федеральный реестр электронных медицинских документов (РЭМД) ЕГИСЗ — медицинские документы, подписанные
      врачом: {records}
    recipient_fer: Федеральная электронная регистратура (КУ ФЭР) ЕГИСЗ — записи на приём, сделанные через Госуслуги
    recipient_smev3: Система межведомственного электронного взаимодействия (СМЭВ) — статусы заявлений
    recipient_ferzl: >-
      Федеральный единый регистр застрахованных лиц (ФЕРЗЛ) Федерального фонда ОМС — номер полиса для проверки
    stops_records: "передача между ЕМИАС и Госуслугами: {records}"
    stops_remd: отправка новых документов в РЭМД и выдача уже зарегистрированных по его запросам
    stops_ferzl: проверка полиса в ФЕРЗЛ
    stops_copies: хранение у оператора копий медицинских записей, кроме указанных ниже
    continues_policy: >-
      обмен данными полиса между ЕМИАС и Госуслугами: ФИО, дата рождения, пол, СНИЛС, телефон, электронная почта,
      страховая организация, поликлиника и срок действия. Согласие для этого не требуется. Правовое основание: {basis}
    continues_policy_stored: >-
      получение данных полиса из ЕМИАС без передачи на Госуслуги. Согласие для этого не требуется. Правовое
      основание: {basis}
    continues_booking: >-
      обработка записей на приём, которые гражданин сам делает через Госуслуги, и передача их статусов в КУ ФЭР.
      Правовое основание: {basis}
    retained_policy: >-
      данные полиса, согласие, сведения о его отзыве и служебные номера записей без их содержания — до уничтожения
      по заявлению гражданина
    retained_documents: документы, зарегистрированные в РЭМД, — {period} со дня регистрации
    retained_bookings: записи на приём, сделанные через Госуслуги, — до уничтожения по заявлению гражданина
    retained_decisions: >-
      обращения гражданина и значения полей, которые различались в двух системах, — {period} после завершения
      работы по ним
    retained_journal: журнал операций без содержания записей — {period}
    retained_backups: зашифрованные резервные копии, созданные до отзыва, — до их планового удаления

en:
  consent: |
    Consent to the exchange of records between Gosuslugi and EMIAS
    Version {version}

    As the holder of a verified Gosuslugi account, I freely, of my own will and in my own interest give the data
    controller, {operator}, my consent to process the personal data associated with the OMS policy that I have
    selected, including health data.

    Purpose: to exchange records between the Gosuslugi portal and {emias}, so that I can see them in my account
    and the clinic can see what I do there.

    Data: full name, date of birth, sex, SNILS and policy number, as well as:
    {records}

    Processing: collection, recording, comparison, updating, storage in encrypted form, transfer, restriction and
    deletion. No decision about my treatment is based solely on automated processing.

    Recipients:
    {recipients}

    This consent is valid until I withdraw it, which I can do on this site at any time. Transfers that are based on
    it then stop within a minute, and the data controller deletes its copies of my medical records, except those
    listed below. Recipients retain the data that they have already received.

    After a withdrawal, the following continues:
    {continues}

    After a withdrawal, the data controller retains:
    {retained}

    If I consent on behalf of a child, I confirm that I am the child's legal representative.

    Declining to consent does not affect my access to appointments or medical care.
  phrases:
    emias: the Unified Medical Information and Analytical System of Moscow (EMIAS)
    emias_replaced: EMIAS
    nothing: nothing
    no_basis: not stated by the data controller; ask support for it
    record_visit: doctor's appointments
    record_result: test results with their values and conclusions
    record_vaccination: vaccinations
    record_request: requests with their status and history
    recipient_gosuslugi: the Gosuslugi portal
    recipient_emias: EMIAS
    recipient_remd: >-
      the Federal Registry of Electronic Medical Documents (РЭМД), part of ЕГИСЗ, which receives medical documents
      signed by a doctor: {records}
    recipient_fer: >-
      the Federal Electronic Booking Service (КУ ФЭР), part of ЕГИСЗ, which receives appointments booked through
      Gosuslugi
    recipient_smev3: the Interagency Electronic Interaction System (СМЭВ), which receives request statuses
    recipient_ferzl: >-
      the Federal Registry of Insured Persons (ФЕРЗЛ) of the Federal OMS Fund, which receives the policy number
      for verification
    stops_records: "transfers between EMIAS and Gosuslugi: {records}"
    stops_remd: sending new documents to РЭМД, and providing registered documents at its request
    stops_ferzl: verification of the policy with ФЕРЗЛ
    stops_copies: storage of copies of medical records by the data controller, except those listed below
    continues_policy: >-
      the exchange of policy data between EMIAS and Gosuslugi: full name, date of birth, sex, SNILS, phone, email,
      insurer, clinic and validity period. This does not require consent. Legal basis: {basis}
    continues_policy_stored: >-
      receiving policy data from EMIAS without sending it to Gosuslugi. This does not require consent. Legal basis:
      {basis}
    continues_booking: >-
      processing appointments that the citizen books through Gosuslugi, and sending their status to КУ ФЭР. Legal
      basis: {basis}
    retained_policy: >-
      policy data, the consent, the record of its withdrawal and record IDs without their contents, until they are
      erased at the citizen's request
    retained_documents: documents registered in РЭМД, for {period} from registration
    retained_bookings: appointments booked through Gosuslugi, until they are erased at the citizen's request
    retained_decisions: >-
      the citizen's reports and field values that differed between the two systems, for {period} after they are
      resolved
    retained_journal: the audit log, which does not include the contents of records, for {period}
    retained_backups: encrypted backups made before the withdrawal, until their scheduled deletion
