# The Russian description of every metric. The English one is in metrics.py.
# After a change, run `.venv/bin/python docs/build.py`.

medmost_brakes: Действующие защитные остановки по кодам
medmost_breaker: 1 для текущего состояния автоматического выключателя (circuit breaker)
medmost_broker_failing: 1, если процесс не может публиковать сообщения в брокер
medmost_calls_per_minute: Число запросов за последнюю минуту
medmost_certificate_days: Число дней до окончания срока действия сертификата
medmost_commits_stalled: 1 для причины, по которой не фиксируются транзакции
medmost_linked_citizens: Граждане с действующим согласием
medmost_decided_conflicts: Конфликты, разрешённые в пользу владельца поля
medmost_deliveries: Доставки по состояниям
medmost_delivery_seconds: Время от обнаружения изменения до подтверждения записи
medmost_freshness_seconds: Число секунд с последнего чтения обеих систем
medmost_observations_total: Полученные записи по результатам обработки
medmost_oldest_due_delivery_seconds: Возраст самой старой доставки, готовой к отправке; для истории — не больше времени с последней записи
medmost_pairs: Пары по состояниям
medmost_poll_seconds: Длительность опроса одного типа данных
medmost_quick_reads_total: Быстрые чтения, срок которых наступил, по результатам
medmost_role: 1 для каждой роли этого процесса
medmost_state_bytes: Размер базы данных по таблицам; для SQLite — `all`
medmost_system_maintenance: 1 во время окна обслуживания
medmost_route_stalled: 1 для каждого маршрута с длительным сбоем
medmost_system_reachable: 1, если система отвечает
medmost_token_seconds: Число секунд до окончания срока действия токена
medmost_outdated_copies: Ошибочные или устаревшие копии, которые ещё видны на Госуслугах
medmost_visible_records_ratio: Доля записей подключённых граждан, которые им видны
medmost_webhooks_total: Полученные вебхуки по результатам обработки
medmost_fer_overload_rejections_total: Новые сеансы КУ ФЭР, отклонённые из-за перегрузки
medmost_writes_total: Запросы на запись по результатам
medmost_unverified_seconds: Возраст самой старой записи, которая не была перечитана
medmost_unverified_limit_seconds: Заявленный предел этого возраста
