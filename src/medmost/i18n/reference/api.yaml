# The Russian description of every API endpoint. The English one is the endpoint's OpenAPI summary.
# After a change, run `.venv/bin/python docs/build.py`.

GET /api/v1/bookings: Записи через КУ ФЭР за день по результатам и длительности
GET /api/v1/bulk: Список массовых действий, начиная с новых
POST /api/v1/bulk: Предложить массовое действие
GET /api/v1/bulk/{id}: Массовое действие и страница затронутых записей
POST /api/v1/bulk/{id}/approve: Подтвердить и выполнить массовое действие
POST /api/v1/bulk/{id}/undo: Отменить массовое разрешение конфликтов
POST /api/v1/bulk/{id}/withdraw: Отозвать предложение
GET /api/v1/documents: Документы в заданном состоянии, начиная со старых
GET /api/v1/documents/own: Ваши неподписанные и недавно подписанные документы
GET /api/v1/documents/own/files: Файлы ваших документов
GET /api/v1/documents/{id}: Файл документа или его предварительный просмотр
POST /api/v1/documents/{id}/sign: Загрузить подпись врача
POST /api/v1/exports/{what}: Выгрузить список в CSV или XLSX
GET /health/live: Проверка работоспособности процесса
GET /health/ready: "Проверка готовности: системы отвечают, база данных доступна для записи"
GET /metrics: Метрики Prometheus
GET /api/v1/journal: Записи журнала аудита, начиная с новых
POST /api/v1/journal/verify: Проверить целостность журнала аудита
GET /api/v1/entries: Список сравнений двойного ввода
GET /api/v1/entries/corrections: Записи, которые нужно исправить
GET /api/v1/entries/pending: Записи на приём, переносы и отмены, ожидающие ввода в ЕМИАС
POST /api/v1/entries/names: Имена пациентов и описания полисов, записей на приём и заявлений с расхождениями
POST /api/v1/entries/needed: Проверить, нужен ли для полиса двойной ввод
GET /api/v1/entries/numbers: Статистика сравнений
GET /api/v1/entries/{id}: Одно сравнение; значения выводятся при наличии права на проверку
POST /api/v1/entries/{id}: Сохранить результат проверки сравнения
GET /api/v1/gates: Критерии перехода, текущие значения и прогноз по всем типам данных
GET /api/v1/gates/{kind}: Критерии перехода одного типа данных
GET /api/v1/links: Список подключений с замаскированными номерами
POST /api/v1/links: Подключить полисы по бумажным согласиям
GET /api/v1/links/acts/{name}: Акт об уничтожении данных
GET /api/v1/links/acts: Получить список актов об уничтожении, начиная с новых
POST /api/v1/links/erase: Уничтожить данные пациента
POST /api/v1/links/search: Найти подключения пациента, включая завершённые
GET /api/v1/links/upload: Ход проверки, предпросмотр или результат вашего списка согласий
POST /api/v1/links/upload: Загрузить список согласий для предпросмотра
POST /api/v1/links/upload/decide: Импортировать или отменить ваш список согласий
POST /api/v1/links/{id}/confirm: Возобновить приостановленное подключение
POST /api/v1/links/{id}/revoke: Отозвать подключение
GET /api/v1/reports: Обращения граждан, начиная со старых
GET /api/v1/pairs/{pair}/reports: Обращения граждан по одной записи
POST /api/v1/pairs/{pair}/reports: Зарегистрировать обращение о чужой записи, принятое по телефону
POST /api/v1/reports/{id}/decide: Подтвердить или отклонить обращение гражданина
GET /api/v1/crosswalks: Таблицы кодов и полученные коды, которых в них нет
GET /api/v1/crosswalks/{name}: Одна таблица кодов, её поля и недостающие коды
GET /api/v1/drift: Обнаруженные изменения формата
POST /api/v1/drift/{id}/end: Закрыть изменение формата
GET /api/v1/mappings: Действующие сопоставления полей
GET /api/v1/mappings/changes: Изменения сопоставлений, ожидающие подтверждения
POST /api/v1/mappings/changes: Подтвердить изменения сопоставлений
POST /api/v1/mappings/{kind}/amend: Предложить изменение сопоставления без правки файла
POST /api/v1/mappings/{kind}/reject: Отклонить предложенное изменение сопоставления
POST /api/v1/mappings/{kind}/try: Проверить сопоставление на своей записи
GET /api/v1/notices: Открытые инциденты
POST /api/v1/notices/acknowledge: Принять инциденты в работу и остановить эскалацию
DELETE /api/v1/notices/contacts/{name}: Удалить получателя уведомлений
PUT /api/v1/notices/contacts/{name}: Создать или изменить получателя уведомлений
GET /api/v1/notices/rules: Получатели, часы дежурств и отключения уведомлений
POST /api/v1/notices/silences: Временно отключить уведомления
DELETE /api/v1/notices/silences/{place}: Снова включить уведомления (по номеру в списке отключений)
POST /api/v1/notices/test: Отправить тестовое уведомление на все адреса
GET /api/v1/runs/{what}: Список сверок, планов или миграций, начиная с новых
POST /api/v1/runs/{what}: Запустить сверку, план или миграцию
GET /api/v1/runs/{what}/{id}: Запуск и его отчёт с замаскированными ключами
GET /api/v1/runs/{what}/{id}/findings/{number}: Текущие значения расхождения в обеих системах
GET /api/v1/findings: Открытые расхождения сверок с планируемыми исправлениями
POST /api/v1/findings/repair: Исправить до 50 открытых расхождений
POST /api/v1/runs/{what}/{id}/report: Выгрузить отчёт в файл
POST /api/v1/runs/{what}/{id}/sign: Утвердить результат
DELETE /api/v1/session: Выйти
GET /api/v1/session: Текущий пользователь и его права
POST /api/v1/session: Войти и получить токен
POST /api/v1/session/proof: Повторно ввести пароль перед критичным действием
POST /api/v1/session/reason: Указать причину просмотра большого числа записей
POST /api/v1/pause: Приостановить или возобновить отправку
GET /api/v1/stages: Этап, защитная остановка и пауза каждого типа данных
PUT /api/v1/stages/{kind}: Изменить этап типа данных
POST /api/v1/stages/{kind}/restart: Начать опытную эксплуатацию заново с текущими критериями и без сравнений
POST /api/v1/stages/{kind}/cancel: Предложить отмену опытной эксплуатации и возврат на прежний этап
POST /api/v1/stages/{kind}/approve: Подтвердить этап, предложенный другим пользователем
POST /api/v1/check: Проверить обе системы, как `medmost check`
GET /api/v1/counts: Число записей, требующих проверки, по спискам
DELETE /api/v1/limits/{place}: Вернуть лимиты из файлов настроек
PUT /api/v1/limits/{place}: Изменить лимиты (poll, brakes, gosuslugi или emias)
GET /api/v1/marks/{of}: Отпечаток, который меняется вместе со списком или записью
GET /api/v1/unverified: Как давно проверялись записи клиники
GET /api/v1/schedule: Расписание опроса, лимиты и окна плановых работ
POST /api/v1/schedule/{kind}/now: Опросить обе системы вне расписания
GET /api/v1/shift: Инциденты, действия пользователей и итоги месяца
GET /api/v1/status: Состояние синхронизации, как в `medmost status --json`
GET /api/v1/traffic: Число доставок и задержка за час, день, неделю или месяц
GET /api/v1/users: Список пользователей
POST /api/v1/users: Создать пользователя
PUT /api/v1/users/{name}: Изменить роль или пароль, отключить или включить пользователя
POST /hooks/{side}: Принять вебхук с подписью Standard Webhooks
GET /api/v1/assignments: Записи, взятые в работу
GET /api/v1/brakes: Действующие защитные остановки
GET /api/v1/brakes/{id}: Изменения, задержанные защитной остановкой
POST /api/v1/brakes/{id}/release: Снять защитную остановку полностью или частично
GET /api/v1/clinics: Поликлиники, записи которых требуют проверки
GET /api/v1/clinics/activity: Активность клиник; первыми идут те, что требуют внимания
GET /api/v1/clinics/connections: Подключение остальных клиник (`others`) и каждой клиники с собственной настройкой или предложением
POST /api/v1/clinics/connect: Предложить подключение клиник или утвердить предложение другого пользователя
GET /api/v1/clinics/proposals: Предложения подключить клиники и число записей, ожидающих каждого из них
POST /api/v1/clinics/reject: Отклонить или отозвать предложение подключить клиники
POST /api/v1/clinics/disconnect: Немедленно отключить клиники, чтобы их записи не получали первую копию на Госуслугах
GET /api/v1/conflicts: Страница списка конфликтов
GET /api/v1/conflicts/fields: Поля, по которым есть конфликты
GET /api/v1/conflicts/{id}: Один конфликт
POST /api/v1/conflicts/{id}: Разрешить конфликт
POST /api/v1/conflicts/{id}/alike: Разрешить конфликт и все аналогичные
POST /api/v1/conflicts/{id}/restore: Вернуть значение, заменённое решением
POST /api/v1/conflicts/{id}/undo: Отменить решение до отправки
GET /api/v1/dead: Недоставленные изменения
GET /api/v1/dead/count: Число недоставленных изменений
POST /api/v1/dead/{act}: Повторить или отменить доставку
GET /api/v1/tasks: Задачи, начиная с самых срочных
GET /api/v1/tasks/{task}: Задача с её записями и заметками
GET /api/v1/tasks/{task}/refs: Идентификаторы всех записей задачи, сгруппированные по ошибкам
POST /api/v1/tasks/{task}/letter: Передать открытые записи задачи адресату и ждать ответа
GET /api/v1/tasks/{task}/letters/{recipient}: Записи последнего письма, по которым ещё нет ответа
GET /api/v1/accepted: Записи, оставленные как есть
POST /api/v1/accepted: Оставить как есть записи, которых нет в системе-источнике, или убрать из задачи изменившиеся примечания
POST /api/v1/pairs/{pair}/reopen: Вернуть такую запись в задачу
POST /api/v1/tasks/{task}: Назначить ответственного, добавить заметку или отложить задачу до ответа клиники
POST /api/v1/patients/search: Найти пациентов по полису, СНИЛС, учётной записи или номеру документа
GET /api/v1/patients/{pair}: Пациент, которому принадлежит запись, и видимость каждой его записи
POST /api/v1/patients/{pair}/read: Выполнить опрос и перечислить ранее не прочитанные записи пациента
POST /api/v1/links/explain: Сведения для решения по каждому подключению
GET /api/v1/pairs/{pair}/identity: Люди, которым может принадлежать задержанная запись
POST /api/v1/pairs/names: Имя пациента и краткое описание каждой записи
POST /api/v1/pairs/describe: Тип данных, маскированный ключ и маскированный номер полиса каждой записи
GET /api/v1/pairs/{pair}: Карточка записи
POST /api/v1/pairs/{pair}/follow: Указать, принадлежит ли новый полис подключённому пациенту
POST /api/v1/pairs/{pair}/leave: Вернуть запись в общий список
POST /api/v1/pairs/{pair}/release: Возобновить синхронизацию задержанной записи
POST /api/v1/pairs/{pair}/take: Взять запись в работу на час
POST /api/v1/search: Найти записи пациента по номеру полиса
GET /api/v1/waiting: Записи, требующие проверки
GET /api/v1/waiting/causes: Причины ошибок в данных, начиная с частых
