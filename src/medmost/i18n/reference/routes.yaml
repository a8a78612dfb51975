# The sections that follow the table of metrics. `{routes}` is replaced by the table of routes.
routes:
  '`writes`, `remd`, `fer`, `smev3`':
    en: [Writes of one data type to a system or a federal service, 15 minutes]
    ru: [Передача данных одного типа в систему или федеральный сервис, 15 минут]
  '`writes`, `remd`, `fer`, `smev3` (`MM-ROUTE-UNCONFIRMED`)':
    en: [Confirmation of accepted writes, '`remd.patience` for REMD, otherwise an hour']
    ru: [Подтверждение принятых данных, '`remd.patience` для РЭМД, иначе час']
  '`signer`':
    en: ['`doctor_command`. Exit code 75 is a success', 15 minutes]
    ru: ['`doctor_command`. Код завершения 75 считается успехом', 15 минут]
  '`fer-bookings`, `fer-forward`':
    en: ['Bookings and cancellations through FER, and requests forwarded to the existing service. Rejections by EMIAS count once for each patient', Three failures]
    ru: ['Запись и отмена через КУ ФЭР, а также запросы, пересылаемые действующему сервису. Отказы ЕМИАС одному пациенту считаются одной ошибкой', Три ошибки]
  '`fer-address`':
    en: ['Well-formed FER requests from outside `allow`, with no allowed one between them', Three requests]
    ru: ['Корректные запросы КУ ФЭР с адресов вне `allow`, между которыми не было разрешённых', Три запроса]
  '`fer-overload`':
    en: ['FER sessions and bookings rejected during an [overload](booking.md#overload). The incident ends within three minutes of the last rejection', 5 minutes]
    ru: ['Сеансы и записи КУ ФЭР, отклонённые из-за [перегрузки](booking.md#перегрузка). Инцидент завершается в течение трёх минут после последнего отказа', 5 минут]
  '`jobs`':
    en: ['One background job whose statements time out (`MM-STATE-TIMEOUT`). The log names it. The incident also ends after 30 minutes without a timeout', Three failures]
    ru: ['Фоновое задание, SQL-запросы которого завершаются по тайм-ауту (`MM-STATE-TIMEOUT`). Его имя указано в логе. Инцидент завершается и после 30 минут без тайм-аутов', Три ошибки]
  '`sign-in`':
    en: ["Citizens' sign-ins and links. `medmost check` names the cause", 'Three accounts or browsers; five for mismatched cards; ten for unknown numbers and abandoned sign-ins']
    ru: ['Вход граждан и подключение полисов. Причину называет `medmost check`', 'Три учётные записи или браузера; пять при расхождении с картой; десять для неизвестных номеров и незавершённых входов']
  '`ferzl`':
    en: [Policy checks, An hour]
    ru: [Проверка полисов, Час]
  '`scheduled-audit`':
    en: ['The scheduled audit. After a temporary error, it is repeated up to four times within the window `audit.at`. A finished manual audit is a success too', The last attempt]
    ru: ['Сверка по расписанию. После временной ошибки она повторяется до четырёх раз в пределах окна `audit.at`. Завершённая ручная сверка тоже считается успехом', Последняя попытка]
  '`notifications`':
    en: ['Messages to one address. *Notifications* lists the undelivered ones', 15 minutes]
    ru: [Сообщения на один адрес. Недоставленные видны на странице «Уведомления», 15 минут]
en: |
  `medmost_visible_records_ratio` is measured on a sample of up to 500 linked citizens. It excludes restricted records, and those of disconnected clinics.

  ## Alert rules

  `deploy/prometheus/alerts.yml` defines alerts for stopped processes, absent worker roles, stale or unverified data, outages outside maintenance windows, stalled commits, overdue and failed deliveries, safety stops and fast-growing tables.

  `MedmostOutdatedCopies` fires if wrong or superseded copies stay on display for ten minutes outside Gosuslugi maintenance.

  ## Routes

  A *route* is one type of medmost's work. If that work keeps failing, the route has an [incident](monitoring.md#lasting-failures), and `MedmostRouteStalled` names the route and the error code. An incident does not affect readiness or deliveries.

  {routes}

  The notifications and alerts of the last four routes are warnings, and the others are critical. The notifications belong to the `outage` group, except for `sign-in`. Data types that get the same error from one service share a notification.

  An incident ends with the next success, when its queued work is gone, or when its route is no longer configured. Bookings and sign-ins have no queue, so their incidents also end after three days without a failure.

  After a failed policy check, medmost sends FERZL an empty query. If that fails too, medmost repeats it every ten minutes to detect the end of the outage. If only real queries fail, an incident needs three failures in a row, and only a real query ends it.

  ### Partial failures

  On the `writes` route, creates, updates, deletions and retractions are counted separately for each data type. New results therefore do not hide failing corrections.

  If only one or two records fail while the service accepts other writes, medmost assumes that those records are bad, and opens no incident. There are two exceptions:

  - A record cannot cause status 503, denied SOAP access or a refused connection, so these errors still count.
  - Writes of other data types never excuse a failing write of a visit to either system, or a failing deletion or retraction of a patient's copy.

  These rules have limits:

  - One bad record opens an incident if nothing else is written for 15 minutes. The next successful write to that service ends it, with the exceptions above.
  - Three bad corrections in a row are an incident until a correction of that data type succeeds.
  - If one write succeeds during an outage, the records that were already failing count as bad records. The incident opens again when another record fails.

  ### What opens no incident

  - Pauses, stages, safety stops and maintenance windows. They stop the timer.
  - An outage or denied access. They have their own notifications, and the alert reports denied access as the route `access`.
  - A rate limit while other writes succeed, final rejections of queued writes, and unsigned documents.
  - Taken or removed slots, cancellations of finished visits, unsupported requests and unknown patients.
  - Policy numbers with a wrong check digit.

  ## Outages and denied access

  A failed health check is an outage only if the system serves no other request meanwhile. With default settings, the recovery is announced after five minutes without a failure, or after 15 if the outage has already returned once. Deliveries resume immediately.

  If one list returns status 403 but the health check passes, medmost reports only that list (`MM-NTF-PAGE`). The overview shows a warning, but `medmost status` fails only when the list becomes stale. One recovery notification (`MM-NTF-FRESH`) follows after 15 minutes without a failure, or sooner if the list was stale.

  If only one worker has an outage or is denied access, the incident ends about five minutes after you stop that worker.
ru: |
  `medmost_visible_records_ratio` считается по выборке до 500 подключённых граждан, без записей с ограниченным доступом и записей отключённых клиник.

  ## Правила оповещений

  В `deploy/prometheus/alerts.yml` настроены оповещения об остановке процессов, отсутствии нужных ролей, устаревших или непроверенных данных, сбоях вне окон обслуживания, зависших транзакциях, задержанных и недоставленных изменениях, защитных остановках и быстром росте таблиц.

  `MedmostOutdatedCopies` срабатывает, если ошибочные или устаревшие копии видны дольше десяти минут вне плановых работ Госуслуг.

  ## Маршруты

  *Маршрут* — это один вид операций medmost. Если они раз за разом завершаются ошибкой, открывается [инцидент](monitoring.md#длительные-сбои), а `MedmostRouteStalled` называет маршрут и код ошибки. На готовность и доставку инцидент не влияет.

  {routes}

  Для последних четырёх маршрутов уведомления и оповещения имеют уровень предупреждения, для остальных — критический. Все уведомления, кроме `sign-in`, относятся к группе `outage`. Если сервис возвращает одну ошибку для нескольких типов данных, уведомление будет одно.

  Инцидент завершается при следующем успехе, когда в очереди не осталось его операций или когда маршрут убран из настроек. У записи на приём и входа нет очереди, поэтому их инцидент завершается и после трёх суток без ошибок.

  После неудачной проверки полиса medmost отправляет в ФЕРЗЛ пустой запрос. Если не проходит и он, medmost повторяет его раз в десять минут, чтобы заметить конец сбоя. Если не проходят только настоящие запросы, для инцидента нужны три ошибки подряд, а завершает его только настоящий запрос.

  ### Частичные сбои

  На маршруте `writes` создание, изменение, удаление и отзыв копий учитываются отдельно для каждого типа данных. Поэтому новые результаты не скрывают сбой при передаче исправлений.

  Если не передаются только одна или две записи, а остальные сервис принимает, medmost считает ошибочными сами записи и не открывает инцидент. Есть два исключения:

  - Запись не может вызвать код 503, отказ в доступе по SOAP или отказ в соединении, поэтому такие ошибки учитываются.
  - Если не удаётся передать запись на приём в любую из систем либо удалить или отозвать копию записи пациента, успешная передача данных других типов в расчёт не принимается.

  У этих правил есть ограничения:

  - Одна ошибочная запись открывает инцидент, если 15 минут больше ничего не передавалось. Его завершает следующая успешная передача в этот сервис, кроме указанных выше исключений.
  - Три ошибочных исправления подряд открывают инцидент, который длится до первого успешного исправления данных того же типа.
  - Если во время сбоя одна передача прошла, не переданные до неё записи считаются ошибочными. Инцидент откроется снова, когда не пройдёт ещё одна запись.

  ### Что не открывает инцидент

  - Паузы, этапы, защитные остановки и окна обслуживания. Они останавливают отсчёт времени.
  - Недоступность и отказ в доступе. У них свои уведомления, а в оповещении отказ указан как маршрут `access`.
  - Лимит запросов, пока остальные записи передаются, окончательные отказы по записям из очереди и неподписанные документы.
  - Занятые и удалённые слоты, отмена завершённых приёмов, неподдерживаемые запросы и неизвестные пациенты.
  - Номера полисов с неверной контрольной цифрой.

  ## Недоступность и отказ в доступе

  Неудачная проверка состояния означает недоступность, только если система тем временем не обслужила других запросов. По умолчанию о восстановлении сообщается через пять минут без ошибок или через 15, если сбой уже повторялся. Доставка возобновляется сразу.

  Если один список возвращает код 403, а проверка состояния проходит, medmost сообщает только об этом списке (`MM-NTF-PAGE`). В обзоре появляется предупреждение, но `medmost status` сообщает о сбое, только когда данные устареют. Уведомление о восстановлении (`MM-NTF-FRESH`) приходит один раз: через 15 минут работы без ошибок или раньше, если данные успели устареть.

  Если система недоступна или отказывает в доступе только одному процессу, инцидент завершается примерно через пять минут после его остановки.
