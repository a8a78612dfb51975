# How medmost addresses each requirement of OWASP ASVS 5.0.0, levels 1 and 2, by requirement number.
# docs/build.py generates asvs.md from this file, and tests/unit/project/test_asvs.py validates it.
#
# tests:      The tests that fail if the requirement is no longer met.
# lint:       The Ruff rules that enforce the requirement.
# page, says: The page that documents the requirement, and a phrase that it must contain in each language.
# state:      absent (not applicable), operator (the responsibility of the organization that runs medmost),
#             or missing (not met; the text describes a workaround).

# ---------------------------------------------------------------- V1 encoding and sanitization
V1.1.1:
  ru: URL декодируется один раз, до проверки.
  en: URLs are decoded once, before validation.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_static_files_prevent_path_traversal
    - unit/web/test_page_helpers.py::test_invalid_return_url_falls_back_to_the_home_page
V1.1.2 V1.2.1 V3.2.2:
  ru: Значения экранируются только при выводе на страницу или в таблицу.
  en: Values are escaped only on output to a page or spreadsheet.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_service_warnings_are_grouped_and_escaped
    - unit/web/test_page_helpers.py::test_no_exported_cell_is_a_formula
V1.2.2 V3.7.2:
  ru: Перенаправление возможно только на страницы medmost и на адрес Госуслуг из настроек.
  en: Redirects lead only to medmost's pages or the configured Gosuslugi URL.
  tests:
    - e2e/features/citizens/citizen/test_citizen.py::test_return_url_is_restricted_to_gosuslugi
    - unit/features/administration/users/test_console_sign_in.py::test_sign_in_redirects_only_to_local_paths
V1.2.3:
  ru: Скрипты хранятся в статических файлах, встроенных скриптов нет. JSON формирует библиотека.
  en: Scripts are static files, and pages contain no inline scripts. A library serializes JSON.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_every_response_has_security_headers
V1.2.4:
  ru: Все запросы к базе данных параметризованы.
  en: All database queries are parameterized.
  tests:
    - unit/console/test_web_safety.py::test_filter_value_is_not_interpreted_as_sql
    - unit/project/test_safe_code.py::test_every_dynamic_query_has_a_justification
V1.2.5:
  ru: Внешние программы запускаются со списком аргументов, без командной оболочки.
  en: External programs run with an argument list, without a shell.
  lint: [S602, S604, S605, TID251]
V1.2.6 V1.2.7 V1.2.8 V1.3.8 V1.3.9:
  ru: LDAP, XPath, LaTeX, JNDI и memcache не используются.
  en: LDAP, XPath, LaTeX, JNDI and memcache are not used.
  state: absent
V1.2.9:
  ru: Регулярные выражения не строятся из пользовательского ввода.
  en: No regular expression is built from user input.
  state: absent
V1.3.1 V1.3.4 V1.3.5:
  ru: Пользователи не вводят HTML, SVG или разметку. Справка состоит только из встроенных страниц.
  en: Users cannot submit HTML, SVG or markup. The help contains only built-in pages.
  state: absent
V1.3.2:
  ru: В код компилируются только сопоставления полей и только после проверки.
  en: Only field mappings are compiled to code, and only after validation.
  lint: [S102, S307]
  tests:
    - unit/mapping/test_mapping_overlay.py::test_mapping_file_cannot_inject_code
V1.3.3 V2.2.1 V2.2.2 V15.3.5:
  ru: Сервер проверяет тип и допустимые значения каждого поля запроса.
  en: The server validates the type and limits of every request field.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_invalid_api_requests_return_problem_details
    - unit/console/test_api_fuzzed.py::test_api_conforms_to_openapi_schema
    - e2e/cli/test_bad_input.py::test_invalid_records_do_not_block_page
V1.3.6 V13.2.4 V13.2.5:
  ru: >-
    Исходящие соединения определяются только настройками. Адреса уведомлений из веб-консоли ограничены списком
    `notices.hosts`, проверяется каждое соединение.
  en: >-
    Only the configuration defines outbound connections. Notification URLs entered in the console are
    restricted to `notices.hosts`, and every connection is checked.
  tests:
    - unit/features/daily_work/notifications/test_destinations.py::test_host_allowlist_rejects_all_other_hosts
    - unit/features/daily_work/notifications/test_notifier.py::test_production_warns_about_missing_host_allowlist
    - unit/features/daily_work/notifications/test_destinations.py::test_private_address_from_the_console_is_rejected
    - unit/features/daily_work/notifications/test_destinations.py::test_dns_rebinding_to_a_private_address_is_blocked
    - unit/features/daily_work/notifications/test_destinations.py::test_redirect_to_another_host_is_blocked
    - unit/project/test_safe_code.py::test_only_listed_modules_open_connections
V1.3.7:
  ru: Шаблоны страниц встроены в программу. Шаблоны документов меняются только в настройках.
  en: Page templates are built in. Document templates can be changed only in the configuration.
  tests:
    - unit/features/federal/documents/test_documents.py::test_arbitrary_text_cannot_change_the_xml_structure
    - unit/features/federal/documents/test_documents.py::test_invalid_template_is_rejected
V1.3.10:
  ru: Строки формата заданы в коде и не зависят от данных.
  en: Format strings are constants and do not depend on data.
  state: absent
V1.3.11:
  ru: Письма содержат только готовые тексты, коды и числа.
  en: Emails contain only predefined texts, codes and numbers.
  tests:
    - unit/features/daily_work/notifications/test_notifier.py::test_personal_data_in_a_code_is_masked
V1.4.1 V1.4.3:
  ru: Памятью управляет Python.
  en: Python manages memory.
  state: absent
V1.4.2:
  ru: Запрос с числом вне допустимого диапазона отклоняется.
  en: A request with an out-of-range number is rejected.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_invalid_api_requests_return_problem_details
V1.5.1:
  ru: При разборе XML отключены внешние сущности и доступ к сети.
  en: XML parsers do not resolve external entities or access the network.
  tests:
    - unit/project/test_safe_code.py::test_xml_parsers_do_not_resolve_external_entities
V1.5.2:
  ru: Входные данные десериализуются только в известные типы, а не в произвольные объекты.
  en: Input is deserialized only to known data types, never to arbitrary objects.
  lint: [S301, S302, S314, S317, S318, S506, TID251]
  tests:
    - unit/console/test_deep_nesting.py::test_deeply_nested_json_is_rejected

# ---------------------------------------------------------------- V2 validation and business logic
V2.1.1:
  ru: >-
    Формат каждого поля описан в разделе [«Сопоставление полей»](mapping.md), который генерируется из самих
    сопоставлений.
  en: "[Field mapping](mapping.md) documents each field's format and is generated from the mappings."
  tests:
    - unit/project/test_docs.py::test_generated_pages_are_up_to_date
V2.1.2:
  ru: Требования к согласованности полей и записей описаны в разделе [«Правила»](rules.md).
  en: "[Rules](rules.md) documents the consistency rules for fields and records."
  tests:
    - unit/project/test_rule_citations.py::test_cited_rules_match_documented_rules
V2.1.3 V13.1.1:
  ru: Все лимиты и внешние адреса описаны в разделе [«Настройки»](configuration.md).
  en: "[Configuration](configuration.md) documents every limit and external address."
  tests:
    - unit/project/test_docs.py::test_generated_pages_are_up_to_date
V2.2.3:
  ru: Полис подключается, только если личность подтверждают обе системы.
  en: A policy is linked only if both systems confirm the citizen's identity.
  tests:
    - e2e/features/citizens/citizen/test_citizen.py::test_policy_of_another_person_is_rejected_without_details
    - e2e/features/citizens/citizen/test_citizen.py::test_paper_consent_with_wrong_birth_date_is_rejected
V2.3.1:
  ru: Нельзя пропустить шаг или утвердить собственное предложение.
  en: Steps cannot be skipped, and users cannot approve their own proposals.
  tests:
    - e2e/features/citizens/citizen/test_citizen.py::test_forged_forms_and_anonymous_requests_are_rejected
    - unit/console/test_route_authorization.py::test_user_cannot_approve_own_proposal
    - unit/features/rollout/stages/test_gates.py::test_stages_progress_from_double_entry_to_full
V2.3.2:
  ru: Лимиты действуют во всех процессах. Недопустимые значения лимитов отклоняются.
  en: Every process enforces the limits, and out-of-range limits are rejected.
  tests:
    - unit/features/daily_work/schedule/test_runtime_limits.py::test_out_of_range_limit_is_rejected
    - unit/features/daily_work/schedule/test_runtime_limits.py::test_every_worker_applies_changed_limit
V2.3.3:
  ru: Каждая операция выполняется в одной транзакции.
  en: Each unit of work runs in one transaction.
  tests:
    - contract/test_state.py::test_a_failed_transaction_leaves_nothing
V2.3.4:
  ru: Талон нельзя занять дважды, а один ключ — присвоить двум парам.
  en: A slot cannot be double-booked, and two pairs cannot share a key.
  tests:
    - e2e/sync/test_rescheduling.py::test_two_bookings_of_same_time_wait_until_one_is_removed
    - contract/test_state.py::test_two_live_pairs_cannot_share_a_key
V2.4.1:
  ru: >-
    Число попыток входа и подключения полиса ограничено. При просмотре необычно большого числа записей
    требуется указать причину.
  en: >-
    Sign-in and linking attempts are rate limited. A user who opens an unusual number of records must give a
    reason.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_repeated_failures_lock_sign_in_temporarily
    - e2e/features/citizens/citizen/test_citizen.py::test_policy_of_another_person_is_rejected_without_details
    - unit/auth/test_view_limits.py::test_exceeding_view_limit_requires_reason

# ---------------------------------------------------------------- V3 web frontend
V3.2.1 V3.4.3 V3.4.4 V3.4.5 V3.4.6:
  ru: Заголовки каждого ответа запрещают стороннее содержимое, встраивание во фреймы и угадывание типа MIME.
  en: Every response has headers that block third-party content, framing and MIME sniffing.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_every_response_has_security_headers
V3.3.1 V3.3.2 V3.3.3 V3.3.4:
  ru: Все cookie имеют префикс `__Host-` и атрибуты Secure, HttpOnly и SameSite.
  en: Every cookie has the `__Host-` prefix and the Secure, HttpOnly and SameSite attributes.
  tests:
    - unit/console/test_web_safety.py::test_every_cookie_is_host_only
V3.4.1:
  ru: Каждый ответ по HTTPS содержит заголовок HSTS со сроком один год.
  en: Every HTTPS response has an HSTS header that is valid for one year.
  tests:
    - unit/console/test_web_safety.py::test_every_response_has_hsts_header
V3.4.2:
  ru: CORS отключён.
  en: CORS is disabled.
  tests:
    - unit/console/test_web_safety.py::test_cors_is_not_enabled
V3.5.1 V3.5.2:
  ru: Для каждого действия нужен CSRF-токен или токен API в заголовке.
  en: Every action requires a CSRF token or an API token in a header.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_cross_site_request_is_rejected
    - unit/console/test_route_authorization.py::test_role_access_matches_matrix
V3.5.3:
  ru: Запросы GET не изменяют данные.
  en: GET requests do not change data.
  tests:
    - unit/console/test_web_safety.py::test_get_requests_do_not_change_state
V3.5.4:
  ru: >-
    Страницу для граждан и веб-консоль обслуживает один процесс. Публикуйте только `/link`, `/static` и
    `/hooks`, а веб-консоль — во внутренней сети под другим именем.
  en: >-
    The citizens' page and the console share a process. Publish only `/link`, `/static` and `/hooks`, and
    serve the console internally under another host name.
  state: operator
V3.5.5 V3.7.1 V4.3.1 V4.3.2 V4.4.1 V4.4.2 V4.4.3 V4.4.4:
  ru: postMessage, плагины браузера, GraphQL и WebSocket не используются.
  en: postMessage, browser plug-ins, GraphQL and WebSocket are not used.
  state: absent

# ---------------------------------------------------------------- V4 API
V4.1.1:
  ru: В каждом ответе указан тип содержимого, а для текста — кодировка.
  en: Every response declares its content type, and text responses declare their charset.
  tests:
    - unit/console/test_web_safety.py::test_every_response_declares_content_type
V4.1.2:
  ru: >-
    medmost не перенаправляет с HTTP на HTTPS. Настройте это на прокси для страниц, но не для `/api` и
    `/hooks`.
  en: >-
    medmost does not redirect HTTP to HTTPS. Configure the proxy to redirect pages, but not `/api` or
    `/hooks`.
  state: operator
V4.1.3 V15.3.4:
  ru: Из `X-Forwarded-For` учитывается только последний адрес, добавленный прокси.
  en: Only the last address in `X-Forwarded-For`, which the proxy adds, is trusted.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_lockout_does_not_affect_other_addresses
V4.2.1:
  ru: Запрос с несогласованными заголовками длины отклоняется, соединение закрывается.
  en: A request with conflicting length headers is rejected, and the connection is closed.
  tests:
    - unit/console/test_web_safety.py::test_request_smuggling_is_rejected

# ---------------------------------------------------------------- V5 files
V5.1.1:
  ru: В веб-консоль загружаются только подписи врачей.
  en: The only file type that the console accepts is a doctor's signature.
  page: remd.md
  says: {ru: подпис, en: signature}
V5.2.1 V5.2.2:
  ru: Размер подписи ограничен 1 МБ. Подпись проверяется на соответствие документу.
  en: A signature is limited to 1 MB and is verified against the document.
  tests:
    - unit/features/federal/documents/test_document_pages.py::test_signature_is_uploaded_through_page
V5.2.3 V5.3.1 V5.4.3:
  ru: Веб-консоль не принимает архивы и не раздаёт загруженные файлы.
  en: The console does not accept archives or serve uploaded files.
  state: absent
V5.3.2:
  ru: Файлы выбираются из известного набора. Пути не строятся из данных запроса.
  en: Files are selected from a known set. Paths are never built from request data.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_static_files_prevent_path_traversal
    - unit/console/test_manual.py::test_unknown_file_is_not_served
V5.4.1 V5.4.2:
  ru: Имена скачиваемых файлов формирует medmost.
  en: medmost generates the names of downloaded files.
  tests:
    - unit/features/administration/exports/test_export_limit.py::test_truncated_export_is_marked

# ---------------------------------------------------------------- V6 authentication
V6.1.1:
  ru: >-
    Лимиты попыток входа и защита от блокировки чужой учётной записи описаны в разделе
    [«Безопасность»](security.md).
  en: "[Security](security.md) documents the sign-in limits and why an attacker cannot lock a user out."
  page: security.md
  says: {ru: После пяти неверных паролей, en: After five wrong passwords}
V6.1.2:
  ru: Слова, которые почти не повышают стойкость пароля, перечислены в разделе [«Пользователи»](users.md).
  en: "[Users](users.md) lists the context-specific terms that add almost no password strength."
  page: users.md
  says: {ru: "medmost, gosuslugi, emias", en: "medmost, gosuslugi, emias"}
V6.1.3:
  ru: Способы входа (пароль, провайдер OpenID, токен API) описаны в разделе [«Пользователи»](users.md).
  en: >-
    [Users](users.md) documents the authentication methods: password, OpenID provider and API token.
  page: users.md
  says: {ru: провайдер OpenID, en: OpenID provider}
V6.2.1 V6.2.4 V6.2.11 V6.2.12:
  ru: >-
    Пароль должен быть не короче 10 символов. Распространённые, утёкшие и связанные с системой слова почти не
    повышают его оценку.
  en: >-
    Passwords need at least 10 characters. Common, breached and context-specific terms add almost no strength.
  tests:
    - unit/auth/test_passwords.py::test_weak_password_is_rejected
V6.2.2 V6.2.3 V7.5.2:
  ru: >-
    На странице «Мой вход» пользователь может сменить пароль, указав текущий, и завершить остальные сеансы.
  en: >-
    On the *My sign-in* page, users can change their password after entering the current one, and end their
    other sessions.
  tests:
    - unit/features/administration/users/test_second_factor_pages.py::test_user_can_change_own_password
    - unit/features/administration/users/test_second_factor_pages.py::test_user_can_end_other_sessions
V6.2.5 V6.2.9:
  ru: Пароль может содержать до 200 любых символов.
  en: A password can contain up to 200 characters of any kind.
  tests:
    - unit/auth/test_passwords.py::test_any_characters_are_allowed
V6.2.6 V6.2.7:
  ru: Поле пароля скрывает ввод и не мешает вставке и менеджерам паролей.
  en: The password field is masked and allows pasting and password managers.
  tests:
    - unit/console/test_web_safety.py::test_password_field_is_masked_and_allows_pasting
V6.2.8:
  ru: Пароль проверяется в точности так, как введён.
  en: Passwords are verified exactly as entered.
  tests:
    - unit/auth/test_passwords.py::test_password_is_compared_exactly
V6.2.10:
  ru: Срок действия пароля не ограничен.
  en: Passwords do not expire.
  tests:
    - unit/console/test_web_safety.py::test_passwords_do_not_expire
V6.3.1:
  ru: Попытки входа ограничены по имени пользователя и IP-адресу.
  en: Sign-in attempts are limited by user name and IP address.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_repeated_failures_lock_sign_in_temporarily
    - unit/auth/test_password_guessing.py::test_unknown_addresses_are_throttled_during_distributed_guessing
V6.3.2:
  ru: В новой базе данных нет учётных записей.
  en: A new database has no accounts.
  tests:
    - unit/console/test_web_safety.py::test_new_database_has_no_accounts
V6.3.3:
  ru: Для ролей из `console.second_factor` дополнительно требуется код из приложения или ключ доступа.
  en: The roles in `console.second_factor` also require a code from an authenticator app or a passkey.
  tests:
    - browser/test_passkeys.py::test_passkey_signs_in_and_recovery_code_replaces_a_lost_one
    - unit/features/administration/users/test_second_factor_pages.py::test_role_requiring_second_factor_is_blocked_until_enrollment
    - unit/features/administration/users/test_second_factor_pages.py::test_code_is_required_after_enrollment
V6.3.4:
  ru: >-
    Пользователь OpenID не может войти по паролю в обход провайдера. Матрица доступа охватывает все маршруты.
  en: OpenID users cannot bypass the provider with a password. The access matrix covers every route.
  tests:
    - e2e/security/test_openid.py::test_openid_user_password_and_role_cannot_be_set_locally
    - unit/console/test_route_authorization.py::test_access_matrix_covers_every_route_and_role
V6.4.1 V6.4.2:
  ru: medmost не выдаёт пароли. Подсказок и секретных вопросов нет.
  en: medmost does not generate passwords and has no password hints or security questions.
  state: absent
V6.4.3:
  ru: Смена пароля администратором не сбрасывает второй фактор.
  en: A password reset by an administrator does not remove the second factor.
  tests:
    - unit/features/administration/users/test_second_factor_pages.py::test_password_reset_preserves_second_factor
V6.4.4:
  ru: Перед сбросом утерянного второго фактора администратор должен удостоверить личность пользователя.
  en: An administrator must verify the user's identity before resetting a lost second factor.
  state: operator
V6.5.1:
  ru: Коды из приложения и резервные коды одноразовые.
  en: Authenticator codes and recovery codes are valid only once.
  tests:
    - unit/auth/test_second_factor.py::test_code_is_valid_only_once
    - unit/auth/test_second_factor.py::test_recovery_code_is_valid_only_once
V6.5.2 V6.5.3 V6.5.4:
  ru: Ключ TOTP содержит 160 случайных бит. Резервный код содержит 120 бит и хранится в виде хеша.
  en: A TOTP key has 160 random bits. A recovery code has 120 and is stored as a hash.
  tests:
    - unit/auth/test_second_factor.py::test_secrets_are_long_and_unique
V6.5.5:
  ru: Код действует 30 секунд с допуском ещё 30 секунд (RFC 6238).
  en: A code is valid for 30 seconds, with 30 more seconds of tolerance (RFC 6238).
  tests:
    - unit/auth/test_second_factor.py::test_codes_match_the_rfc_test_vectors
V6.6.1 V6.6.2 V6.6.3 V6.8.3:
  ru: Звонки, SMS и SAML для входа не используются.
  en: Phone calls, SMS and SAML are not used for authentication.
  state: absent
V6.8.1 V10.5.2:
  ru: Пользователь определяется по издателю токена и неизменяемому идентификатору, а не по имени.
  en: Users are identified by issuer and immutable subject ID, not by name.
  tests:
    - e2e/security/test_openid.py::test_local_account_is_not_taken_over
V6.8.2 V9.1.1 V9.1.2 V9.1.3 V9.2.1 V9.2.2 V9.2.3 V10.5.4:
  ru: Токен принимается только после проверки подписи провайдера, получателя, срока действия и nonce.
  en: >-
    A token is accepted only if the provider's signature, the audience, the validity period and the nonce are
    valid.
  tests:
    - unit/auth/test_openid_tokens.py::test_invalid_token_is_rejected
V6.8.4:
  ru: >-
    Второй фактор и время аутентификации берутся из токена провайдера. Если сведений нет, проверка считается
    не пройденной.
  en: >-
    The second factor and authentication time are read from the provider's token. A missing claim counts as
    unconfirmed.
  tests:
    - unit/auth/test_openid_tokens.py::test_second_factor_is_read_from_claims
    - unit/auth/test_openid_tokens.py::test_authentication_time_is_read_from_claims
    - e2e/security/test_openid.py::test_reauthentication_requires_same_user
# ---------------------------------------------------------------- V7 sessions
V7.1.1:
  ru: Сроки действия сеанса указаны в разделе [«Пользователи»](users.md).
  en: "[Users](users.md) documents the session timeouts."
  page: users.md
  says: {ru: 30 минут, en: 30 minutes}
V7.1.2 V7.1.3 V7.6.1:
  ru: Одновременные сеансы и последствия выхода у провайдера описаны в разделе [«Пользователи»](users.md).
  en: "[Users](users.md) documents concurrent sessions and the effect of signing out at the provider."
  page: users.md
  says: {ru: несколько сеансов, en: A user can have several sessions}
V7.2.1 V8.2.1 V8.3.1:
  ru: При каждом запросе сервер проверяет право, заданное для маршрута.
  en: The server checks the route's required permission on every request.
  tests:
    - unit/console/test_route_authorization.py::test_role_access_matches_matrix
    - unit/console/test_route_authorization.py::test_access_matrix_covers_every_route_and_role
V7.2.2 V7.2.3 V11.5.1:
  ru: Токены сеансов содержат не менее 128 бит от системного генератора случайных чисел.
  en: Session tokens have at least 128 bits from the operating system's random generator.
  tests:
    - unit/project/test_safe_code.py::test_secrets_do_not_use_predictable_generators
    - unit/console/test_web_safety.py::test_sign_in_replaces_session_token
V7.2.4:
  ru: При входе создаётся новый сеанс, а прежний сеанс этого браузера завершается.
  en: Signing in creates a new session and ends the browser's previous one.
  tests:
    - unit/console/test_web_safety.py::test_sign_in_replaces_session_token
V7.3.1 V7.3.2:
  ru: Ограничены время бездействия и общая длительность сеанса.
  en: Sessions have idle and absolute timeouts.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_session_has_idle_and_absolute_timeouts
V7.4.1:
  ru: После выхода токен сеанса недействителен.
  en: Signing out invalidates the session token.
  tests:
    - unit/console/test_web_safety.py::test_ended_session_is_rejected
V7.4.2 V7.4.3 V7.4.5:
  ru: >-
    Администратор может в любой момент завершить все сеансы пользователя, отключив учётную запись или сменив
    пароль.
  en: >-
    An administrator can end all of a user's sessions at any time by disabling the account or changing the
    password.
  tests:
    - unit/console/test_web_safety.py::test_ended_session_is_rejected
V7.4.4:
  ru: Кнопка выхода есть на каждой странице.
  en: Every page has a sign-out button.
  tests:
    - unit/console/test_web_safety.py::test_every_page_has_sign_out_form
V7.5.1:
  ru: Перед изменением пользователей пароль запрашивается повторно.
  en: Changes to users require reauthentication.
  tests:
    - unit/features/administration/users/test_console_sign_in.py::test_sensitive_action_requires_reauthentication
V7.6.2:
  ru: Запрос со стороннего сайта не может начать вход через провайдера.
  en: A cross-site request cannot start a sign-in through the provider.
  tests:
    - e2e/security/test_openid.py::test_cross_site_request_cannot_start_sign_in

# ---------------------------------------------------------------- V8 authorization
V8.1.1:
  ru: Роли и права описаны в разделе [«Пользователи»](users.md).
  en: "[Users](users.md) documents the roles and permissions."
  page: users.md
  says: {ru: "`link-officer`", en: "`link-officer`"}
V8.1.2:
  ru: Доступ ролей к значениям полей описан в разделе [«Пользователи»](users.md).
  en: "[Users](users.md) documents which roles can view field values."
  page: users.md
  says: {ru: Значения записей видят, en: Field values are visible only}
V8.2.2:
  ru: >-
    Регистратору доступны только записи его организации, гражданину — только его полисы, сеансу — только он
    сам.
  en: >-
    Clerks can access only their organization's records, citizens only their policies, and a session only
    itself.
  tests:
    - unit/console/test_route_authorization.py::test_clerk_accesses_only_own_organization
    - e2e/features/citizens/citizen/test_citizen.py::test_citizen_cannot_access_another_citizens_policy
    - unit/console/test_route_authorization.py::test_session_routes_affect_only_own_session
V8.2.3 V15.3.1:
  ru: Значения полей получают только роли, которым они нужны.
  en: Field values are returned only to roles that need them.
  tests:
    - unit/console/test_api_fuzzed.py::test_api_conforms_to_openapi_schema
    - unit/web/test_page_helpers.py::test_admin_cannot_view_patient_records
V8.4.1:
  ru: Одна установка обслуживает одну организацию.
  en: Each installation serves one organization.
  state: absent

# ---------------------------------------------------------------- V9, V10 tokens and OpenID
? >-
  V9.2.4 V10.2.2 V10.3.1 V10.3.2 V10.3.3 V10.3.4 V10.4.1 V10.4.2 V10.4.3 V10.4.4 V10.4.5 V10.4.6 V10.4.7
  V10.4.8 V10.4.9 V10.4.10 V10.4.11 V10.5.5 V10.6.1 V10.6.2 V10.7.1 V10.7.2 V10.7.3
: ru: medmost не является сервером авторизации или сервером ресурсов OAuth и работает с одним провайдером.
  en: medmost is not an OAuth authorization server or resource server, and it uses a single provider.
  state: absent
V10.1.1:
  ru: Токены провайдера не передаются в браузер.
  en: The provider's tokens are never sent to the browser.
  tests:
    - e2e/security/test_openid.py::test_provider_tokens_are_not_sent_to_browser
V10.1.2 V10.2.1 V10.5.1:
  ru: Ответ провайдера принимается только в браузере, начавшем вход, и только на этот запрос.
  en: >-
    The provider's response is accepted only in the browser that started the sign-in, and only for that
    request.
  tests:
    - e2e/security/test_openid.py::test_callback_with_wrong_state_is_rejected
    - unit/auth/test_openid_tokens.py::test_invalid_token_is_rejected
V10.5.3:
  ru: Провайдер, в метаданных которого указан другой издатель, отклоняется.
  en: A provider whose metadata has a different issuer is rejected.
  tests:
    - unit/auth/test_openid_tokens.py::test_discovery_issuer_mismatch_is_rejected

# ---------------------------------------------------------------- V11 cryptography
V11.1.1:
  ru: Жизненный цикл ключей описан в разделе [«Ключи»](keys.md).
  en: "[Keys](keys.md) documents the key lifecycle."
  page: keys.md
  says: {ru: medmost key rotate, en: medmost key rotate}
V11.1.2:
  ru: Все ключи и алгоритмы перечислены на странице [«Безопасность»](security.md#ключи-и-алгоритмы).
  en: The [security reference](security.md#keys-and-algorithms) lists all keys and algorithms.
  page: security.md
  says: {ru: AES-256-GCM, en: AES-256-GCM}
V11.2.1 V11.3.1 V11.4.1:
  ru: >-
    Слабые алгоритмы не используются, кроме ECB для одного блока слепого индекса, а также PKCS #1 v1.5 и
    SHA-1 для проверки подписей внешних систем.
  en: >-
    Weak algorithms are not used, except ECB for a single block of a blind index, and PKCS #1 v1.5 and
    SHA-1 to verify external systems' signatures.
  tests:
    - unit/project/test_safe_code.py::test_no_weak_algorithm_is_used
V11.2.2:
  ru: Ключи меняются без остановки, все данные при этом перешифровываются.
  en: Keys can be rotated without downtime, and all data is re-encrypted.
  tests:
    - unit/features/administration/keys/test_key_change.py::test_rotation_survives_a_kill_at_every_step
    - unit/features/administration/keys/test_key_change.py::test_rotation_covers_every_encrypted_column_and_index
V11.2.3:
  ru: Длина ключей шифрования базы данных — 256 бит.
  en: Database encryption keys have 256 bits.
  tests:
    - unit/config/test_config.py::test_key_must_be_32_bytes_in_base64
V11.3.2 V11.3.3:
  ru: Данные шифруются AES-256-GCM. Изменённый или перемещённый шифртекст не расшифровывается.
  en: Data is encrypted with AES-256-GCM. Modified or relocated ciphertext fails to decrypt.
  tests:
    - unit/crypto/test_cipher.py::test_every_flipped_byte_is_rejected
    - unit/crypto/test_cipher.py::test_body_decrypts_only_in_its_original_context
V11.4.2:
  ru: Пароли хранятся в виде хешей Argon2id с параметрами OWASP.
  en: Passwords are stored as Argon2id hashes with OWASP's parameters.
  tests:
    - unit/auth/test_passwords.py::test_password_is_compared_exactly
V11.4.3:
  ru: Записи журнала аудита связаны цепочкой хешей SHA-256.
  en: Journal entries form a SHA-256 hash chain.
  tests:
    - unit/store/history/test_journal.py::test_changed_entry_is_detected
V11.4.4:
  ru: Ключи не формируются из паролей.
  en: No key is derived from a password.
  state: absent
V11.6.1:
  ru: >-
    Подписи формирует OpenSSL или ваше сертифицированное СКЗИ. Подписи по ГОСТ проверяет Libgcrypt, а без
    неё — `gostcrypto`.
  en: >-
    OpenSSL or your certified program creates signatures. Libgcrypt verifies GOST signatures, with
    `gostcrypto` as a fallback.
  tests:
    - unit/systems/signing/test_signing.py::test_gost_cms_verifies_over_the_same_bytes
    - unit/systems/signing/test_signing.py::test_external_command_gets_data_on_stdin

# ---------------------------------------------------------------- V12 secure communication
V12.1.1 V12.1.2 V12.2.1 V12.2.2:
  ru: >-
    HTTPS для веб-консоли обеспечивает обратный прокси: версии TLS, шифры и сертификат настраиваются на нём.
    Исходящие соединения используют TLS 1.2 или новее.
  en: >-
    The reverse proxy terminates HTTPS for the console, so configure TLS versions, ciphers and the certificate
    there. Outbound connections use TLS 1.2 or newer.
  state: operator
V12.1.3:
  ru: Вход по клиентским сертификатам не используется.
  en: Client certificates are not used for sign-in.
  state: absent
V12.3.1:
  ru: >-
    Вне стенда системы доступны только по HTTPS. Для PostgreSQL и брокера включите TLS: `sslmode=verify-full`,
    `amqps://`.
  en: >-
    Outside the simulator, the systems are accessed only over HTTPS. Enable TLS for PostgreSQL and the broker
    with `sslmode=verify-full` and `amqps://`.
  state: operator
V12.3.2 V12.3.4:
  ru: Сертификат сервера проверяется, если в адресе уведомлений нет `verify=no`. Можно указать собственный удостоверяющий центр.
  en: Server certificates are validated, unless a notification URL has `verify=no`. You can configure your own certificate authority.
  tests:
    - unit/project/test_safe_code.py::test_certificate_verification_is_not_disabled
    - contract/test_connections.py::test_unknown_issuer_is_reported_and_can_be_trusted
    - contract/test_tls_and_authentication.py::test_broker_with_untrusted_certificate_is_rejected
V12.3.3:
  ru: Рабочие процессы отдают `/metrics` по HTTP. Ограничьте доступ закрытой сетью.
  en: Workers serve `/metrics` over HTTP. Restrict it to a private network.
  state: operator

# ---------------------------------------------------------------- V13 configuration
V13.2.1:
  ru: >-
    Системы выдают краткосрочные токены. Ключи и пароли [меняются без
    перезапуска](keys.md#смена-остальных-секретов), об устаревших medmost предупреждает. К базе данных
    можно подключаться по сертификату.
  en: >-
    The systems issue short-lived tokens. Keys and passwords can be [rotated without a
    restart](keys.md#changing-other-secrets), and medmost warns about old ones. The database connection
    supports client certificates.
  tests:
    - e2e/features/administration/keys/test_secret_renewal.py::test_new_secrets_are_used_without_a_restart
    - e2e/features/administration/keys/test_secret_renewal.py::test_old_webhook_secret_is_valid_during_grace_period
    - e2e/features/administration/keys/test_secret_renewal.py::test_new_database_password_is_used_for_next_connection
    - e2e/features/administration/keys/test_secret_renewal.py::test_old_secret_is_reported_until_rotated
V13.2.2:
  ru: Службы systemd работают от отдельного пользователя. Права в базе данных и брокере назначаете вы.
  en: The systemd units run as a dedicated user. You grant the database and broker permissions.
  state: operator
V13.2.3:
  ru: Паролей по умолчанию нет. Пока вы не зададите свои, установка не запустится.
  en: There are no default passwords. An installation does not start until you set your own.
  tests:
    - unit/console/test_web_safety.py::test_no_default_password_is_shipped
V13.3.1 V13.3.2:
  ru: >-
    Секреты хранятся вне настроек, ключ шифрования можно хранить в Vault или на аппаратном токене.
    Общедоступные файлы отклоняются. `make check` ищет секреты в коде.
  en: >-
    Secrets are stored outside the settings, and the encryption key optionally in Vault or a hardware token.
    World-readable files are rejected. `make check` scans the code for secrets.
  tests:
    - unit/config/test_config.py::test_world_readable_secret_is_rejected
    - e2e/features/administration/keys/test_key_services.py::test_key_is_rotated_to_vault_and_then_to_token
V13.4.1 V13.4.3:
  ru: Отдаются только статические файлы веб-консоли, без списков каталогов.
  en: Only the console's static files are served, without directory listings.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_static_files_prevent_path_traversal
V13.4.2 V16.5.1:
  ru: Ответ при внутренней ошибке не содержит подробностей, кроме кода.
  en: The response to an internal error contains no details beyond the error code.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_unexpected_error_does_not_leak_data
V13.4.4:
  ru: Запросы TRACE отклоняются.
  en: TRACE requests are rejected.
  tests:
    - unit/console/test_web_safety.py::test_trace_method_is_rejected
V13.4.5:
  ru: Без входа доступны только маршруты, отмеченные в матрице доступа как открытые.
  en: Only routes that the access matrix defines as public are available without signing in.
  tests:
    - unit/console/test_route_authorization.py::test_role_access_matches_matrix

# ---------------------------------------------------------------- V14 data protection
V14.1.1 V14.1.2:
  ru: Хранимые данные и их защита описаны в разделе [«Безопасность»](security.md).
  en: "[Security](security.md) documents the stored data and its protection."
  page: security.md
  says: {ru: AES-256-GCM, en: AES-256-GCM}
V14.2.1:
  ru: Номера полисов не попадают в URL.
  en: URLs never contain policy numbers.
  tests:
    - browser/test_console_actions.py::test_policy_number_never_appears_in_urls
V14.2.2 V14.3.2:
  ru: Кеширование страниц в браузере и на прокси запрещено.
  en: Browsers and proxies are not allowed to cache pages.
  tests:
    - unit/console/test_pages_and_endpoints.py::test_every_response_has_security_headers
V14.2.3 V14.2.4:
  ru: Персональные данные передаются только в составе синхронизируемых записей.
  en: Personal data leaves medmost only in the synchronized records.
  tests:
    - e2e/sync/test_canary.py::test_personal_data_does_not_leak
V14.3.1:
  ru: При выходе данные сайта в браузере очищаются.
  en: Signing out clears the site's data in the browser.
  tests:
    - unit/console/test_web_safety.py::test_sign_out_clears_site_data
V14.3.3:
  ru: Хранилище браузера не используется.
  en: Nothing is saved in browser storage.
  tests:
    - unit/project/test_safe_code.py::test_pages_store_nothing_in_the_browser

# ---------------------------------------------------------------- V15 secure coding and architecture
V15.1.1 V15.2.1:
  ru: >-
    Сроки обновления зависимостей заданы в разделе [«Безопасность»](security.md). При их нарушении сборка
    выпуска завершается ошибкой.
  en: >-
    [Security](security.md) defines the deadlines for updating dependencies. A release build fails if it
    violates them.
  tests:
    - unit/project/test_libraries.py::test_documented_deadlines_match_the_enforced_ones
    - unit/project/test_libraries.py::test_vulnerability_may_stay_open_only_until_its_deadline
    - unit/project/test_libraries.py::test_outdated_library_is_reported
V15.1.2:
  ru: К каждому выпуску прилагается перечень компонентов с лицензиями (CycloneDX).
  en: Each release includes a software bill of materials with licenses (CycloneDX).
  tests:
    - unit/project/test_release.py::test_release_is_reproducible
V15.1.3:
  ru: >-
    Требования к ресурсам и ограничения описаны в разделах [«Развёртывание»](installation.md) и
    [«Ограничения»](limits.md).
  en: >-
    [Installation](installation.md) and [Limits](limits.md) document the resource requirements and limits.
  page: limits.md
  says: {ru: 100 000 строк, en: "100,000 rows"}
V15.2.2:
  ru: Размер выгрузок и списков ограничен. Страницы работают быстро и при большом числе записей.
  en: Exports and lists are limited in size, and pages remain fast with many records.
  tests:
    - unit/features/administration/exports/test_export_limit.py::test_truncated_export_is_marked
    - unit/console/test_console_speed.py::test_no_page_does_work_for_every_pair
V15.2.3:
  ru: В [промышленную установку](installation.md) не входят стенд, демонстрация и их зависимости.
  en: A [production installation](installation.md) excludes the simulator, the demo and their dependencies.
  tests:
    - unit/project/test_production.py::test_production_wheel_excludes_demo_and_simulator
    - unit/project/test_production.py::test_production_package_works_without_the_excluded_code
V15.3.2:
  ru: Исходящие запросы не следуют перенаправлениям.
  en: Outbound requests do not follow redirects.
  tests:
    - contract/test_systems_http.py::test_redirect_is_not_followed
V15.3.3:
  ru: Запрос с неизвестным полем отклоняется.
  en: A request with an unknown field is rejected.
  tests:
    - unit/console/test_web_safety.py::test_request_bodies_forbid_unknown_fields
    - unit/features/administration/users/test_console_sign_in.py::test_invalid_api_requests_return_problem_details
V15.3.6:
  ru: Скрипты веб-консоли не изменяют свойства объектов по именам из данных.
  en: The console's scripts never assign object properties by names taken from data.
  tests:
    - unit/project/test_safe_code.py::test_scripts_do_not_assign_to_computed_properties
V15.3.7:
  ru: Поля тела запроса не читаются из URL.
  en: Body fields are never read from the query string.
  tests:
    - unit/console/test_web_safety.py::test_body_field_is_not_read_from_query_string

# ---------------------------------------------------------------- V16 logging and errors
V16.1.1 V16.2.3:
  ru: Журналы, их содержимое и места хранения перечислены на странице [«Безопасность»](security.md#журнал-работы-и-метрики).
  en: The [security reference](security.md#logs-and-metrics) lists the logs, their contents and their locations.
  page: security.md
  says: {ru: stderr, en: stderr}
V16.2.1 V16.2.2 V16.2.4:
  ru: Запись журнала работы — строка JSON со временем UTC, событием и идентификатором трассировки.
  en: Each log entry is a JSON line with the UTC time, the event and a trace ID.
  tests:
    - unit/test_logging.py::test_json_line_carries_correlation
V16.2.5:
  ru: Персональные данные и секреты маскируются по формату и по имени поля.
  en: Personal data and secrets are masked by pattern and by field name.
  tests:
    - unit/test_logging.py::test_personal_form_is_made_unreadable
    - unit/test_logging.py::test_hidden_key_hides_any_value
V16.3.1 V16.3.2 V16.3.3:
  ru: Регистрируются все входы, неудачные попытки, отказы в доступе и запросы со сторонних сайтов.
  en: Every sign-in, failed sign-in, denied request and cross-site request is logged.
  tests:
    - unit/console/test_web_safety.py::test_rejected_requests_are_logged
    - unit/features/administration/users/test_console_sign_in.py::test_wrong_password_and_unknown_user_get_same_response
V16.3.4:
  ru: Непредвиденные ошибки записываются в журнал работы.
  en: Unexpected errors are logged.
  tests:
    - unit/test_logging.py::test_exception_comes_without_locals
V16.4.1:
  ru: Перевод строки в значении не создаёт новой записи журнала.
  en: A line break in a value cannot create another log entry.
  tests:
    - unit/test_logging.py::test_no_value_begins_a_line_of_its_own
V16.4.2:
  ru: >-
    `medmost journal verify` обнаруживает изменение, удаление и вставку записей журнала. Проверку может
    выполнить и третья сторона.
  en: >-
    `medmost journal verify` detects changed, deleted and inserted journal entries. Third parties can run it
    too.
  tests:
    - unit/store/history/test_journal.py::test_deleted_entry_is_detected
    - unit/store/history/test_journal.py::test_forged_checkpoint_is_detected
    - unit/features/administration/journal/test_journal_file.py::test_each_kind_of_tampering_is_reported
V16.4.3:
  ru: >-
    Контрольные точки журнала отправляются на другой сервер. Для передачи stderr настройте сборщик журналов.
  en: Journal checkpoints are sent to another machine. Use a log collector to forward stderr there.
  state: operator
V16.5.2:
  ru: Если система недоступна, запросы к ней откладываются, а остальная работа продолжается.
  en: If a system is unavailable, its requests are retried later and all other work continues.
  tests:
    - contract/test_systems_http.py::test_breaker_pauses_a_dead_system
    - e2e/sync/test_outage.py::test_systems_converge_after_outage_with_one_notification
V16.5.3:
  ru: После ошибки не остаётся частично выполненных изменений.
  en: A failed operation leaves no partial changes.
  tests:
    - contract/test_state.py::test_a_failed_transaction_leaves_nothing
    - e2e/sync/test_faults.py::test_systems_converge_after_each_fault

# ---------------------------------------------------------------- V17 WebRTC
V17.1.1 V17.2.1 V17.2.2 V17.2.3 V17.2.4 V17.3.1 V17.3.2:
  ru: WebRTC не используется.
  en: WebRTC is not used.
  state: absent
