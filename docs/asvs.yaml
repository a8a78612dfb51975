# What medmost does about each requirement of OWASP ASVS 5.0.0, levels 1 and 2, by number.
# docs/build.py makes the page «asvs» of it, tests/unit/project/test_asvs.py reads it.
#
# tests:  they fail where the requirement is no longer met.
# page, says: the page that the requirement asks for, and words that have to stand there in each language.
# state:  absent (there is nothing here that it speaks of), operator (whoever runs medmost sees to it),
#         missing (not met; the text says what an operator can do meanwhile).

# ---------------------------------------------------------------- V1 encoding and sanitization
V1.1.1:
  ru: адрес раскодируется один раз, до всякой проверки
  en: an address is decoded once, before anything looks at it
  tests:
    - e2e/console/test_console.py::test_static_files_prevent_path_traversal
    - unit/web/test_console_parts.py::test_invalid_return_url_falls_back_to_the_home_page
V1.1.2 V1.2.1 V3.2.2:
  ru: значения экранируются там, где пишется страница или таблица, и больше нигде
  en: values are escaped where the page or the sheet is written, and nowhere else
  tests:
    - e2e/console/test_console.py::test_attention_list_is_masked_and_escaped
    - unit/web/test_console_parts.py::test_no_exported_cell_is_a_formula
V1.2.2 V3.7.2:
  ru: назад ведут только свои страницы и адрес Госуслуг из настроек
  en: the way back leads to our own pages or to the address of Gosuslugi from the settings only
  tests:
    - e2e/links/test_citizen.py::test_return_leads_only_to_gosuslugi
    - e2e/security/test_console_sign_in.py::test_sign_in_redirects_only_to_local_paths
V1.2.3:
  ru: скрипты лежат готовыми файлами, в страницах их нет; JSON пишет библиотека
  en: scripts are finished files, pages hold none; a library writes JSON
  tests:
    - e2e/console/test_console.py::test_every_response_has_security_headers
V1.2.4:
  ru: значения идут в запрос к базе только параметрами
  en: values reach a query as parameters only
  tests:
    - e2e/security/test_web_safety.py::test_filter_value_is_not_interpreted_as_sql
    - unit/project/test_safe_code.py::test_every_dynamic_query_has_a_justification
V1.2.5:
  ru: программы запускаются списком аргументов, без командной оболочки
  en: programs are called with a list of arguments, without a shell
  tests:
    - unit/project/test_safe_code.py::test_no_command_runs_through_a_shell
V1.2.6 V1.2.7 V1.2.8 V1.3.8 V1.3.9:
  ru: LDAP, XPath, LaTeX, JNDI и memcache здесь не используются
  en: neither LDAP nor XPath, LaTeX, JNDI or memcache is used here
  state: absent
V1.2.9:
  ru: из того, что вводят люди, не собирается ни одно регулярное выражение
  en: no regular expression is made of what people type
  state: absent
V1.3.1 V1.3.4 V1.3.5:
  ru: HTML, SVG и разметку никто не вводит; справка — страницы самого medmost
  en: nobody enters HTML, SVG or markup; the help is medmost's own pages
  state: absent
V1.3.2:
  ru: программой становятся только таблицы соответствия, и лишь то в них, что прошло проверку
  en: only mappings become a program, and of them only what has passed their check
  tests:
    - unit/project/test_safe_code.py::test_only_the_mapping_compiler_executes_generated_code
    - unit/mapping/test_mapping_overlay.py::test_nothing_in_a_file_becomes_a_program
V1.3.3 V2.2.1 V2.2.2 V15.3.5:
  ru: у каждого поля запроса есть тип и границы, и проверяет их сервер
  en: each field of a request has a type and limits, and the server checks them
  tests:
    - e2e/security/test_console_sign_in.py::test_invalid_api_requests_return_problem_details
    - e2e/security/test_api_fuzzed.py::test_api_conforms_to_openapi_schema
    - e2e/cli/test_bad_input.py::test_invalid_records_do_not_block_page
V1.3.6 V13.2.4 V13.2.5:
  ru: >-
    куда medmost соединяется, говорят только настройки; адреса для уведомлений из пульта ведут лишь на узлы из
    `notices.hosts`, и проверяется каждое соединение
  en: >-
    only the settings say where medmost connects; addresses for notifications that were entered at the console
    lead to the hosts of `notices.hosts` only, and every connection is checked
  tests:
    - unit/features/notifications/test_destinations.py::test_a_list_of_hosts_is_the_whole_list
    - e2e/console/test_notices.py::test_production_warns_about_missing_host_allowlist
    - unit/features/notifications/test_destinations.py::test_no_private_address_is_taken_from_the_console
    - unit/features/notifications/test_destinations.py::test_a_name_that_moves_into_the_private_network_is_not_followed
    - unit/features/notifications/test_destinations.py::test_a_redirect_leads_nowhere_else
    - unit/project/test_safe_code.py::test_only_listed_modules_open_connections
V1.3.7:
  ru: шаблоны страниц — файлы самого medmost; шаблоны документов меняет лишь тот, кто меняет настройки
  en: templates of pages are medmost's own files; those of documents change only with the configuration
  tests:
    - unit/features/documents/test_documents.py::test_no_text_breaks_out_of_its_place
    - unit/features/documents/test_documents.py::test_template_that_is_wrong_is_refused_with_its_name
V1.3.10:
  ru: строки формата стоят в коде, данные их не меняют
  en: format strings stand in the code, no data changes them
  state: absent
V1.3.11:
  ru: письма составляются из готовых текстов, кодов и чисел
  en: mails are made of finished texts, codes and numbers
  tests:
    - e2e/console/test_notices.py::test_personal_data_in_a_code_is_masked
V1.4.1 V1.4.3:
  ru: памятью распоряжается Python
  en: Python manages the memory
  state: absent
V1.4.2:
  ru: число, которое не помещается, — ошибка запроса
  en: a number that does not fit is an error of the request
  tests:
    - e2e/security/test_console_sign_in.py::test_invalid_api_requests_return_problem_details
V1.5.1:
  ru: при чтении XML не открываются ни внешние сущности, ни сеть
  en: reading XML opens neither external entities nor the network
  tests:
    - unit/project/test_safe_code.py::test_xml_parsers_do_not_resolve_external_entities
V1.5.2:
  ru: из присланного читаются только данные известных типов, никогда не объекты
  en: what is sent is read as data of known types, never as objects
  tests:
    - unit/project/test_safe_code.py::test_no_unsafe_deserializer_is_used
    - e2e/security/test_too_deep.py::test_deeply_nested_json_is_rejected

# ---------------------------------------------------------------- V2 validation and business logic
V2.1.1:
  ru: вид каждого поля стоит на странице [Соответствие полей](mapping.md), она делается из самих таблиц
  en: the form of each field stands on [Field mapping](mapping.md), which is made of the mappings themselves
  tests:
    - unit/project/test_docs.py::test_generated_pages_are_up_to_date
V2.1.2:
  ru: что должно сходиться между полями и записями, сказано в [Правилах](rules.md)
  en: what has to agree between fields and records is told by the [Rules](rules.md)
  tests:
    - unit/sync/test_rules.py::test_rules_are_cited_by_names_that_exist
V2.1.3 V13.1.1:
  ru: каждая граница и каждый адрес — настройка со своей строкой в [Настройках](configuration.md)
  en: each limit and each address is a setting with its row in [Configuration](configuration.md)
  tests:
    - unit/project/test_docs.py::test_configuration_reference_lists_every_setting
V2.2.3:
  ru: полис подключается, лишь если личность подтверждают обе стороны
  en: a policy is linked only where both sides confirm the person
  tests:
    - e2e/links/test_citizen.py::test_foreign_policy_is_refused_without_details
    - e2e/links/test_citizen.py::test_paper_with_another_birth_date_is_refused
V2.3.1:
  ru: шаг нельзя пропустить, а своё предложение — одобрить
  en: no step can be left out, and nobody approves an own proposal
  tests:
    - e2e/links/test_citizen.py::test_forged_forms_and_strangers_get_nothing
    - e2e/security/test_who_may.py::test_user_cannot_approve_own_proposal
    - e2e/rollout/test_gate.py::test_stages_progress_from_double_entry_to_full
V2.3.2:
  ru: границы действуют в каждом процессе, и выйти за них нельзя
  en: limits hold in every process, and nobody can set one out of bounds
  tests:
    - e2e/sync/test_limits.py::test_limit_out_of_bounds_is_refused
    - e2e/sync/test_limits.py::test_every_worker_heeds_a_changed_limit
V2.3.3:
  ru: единица работы — одна транзакция
  en: a unit of work is one transaction
  tests:
    - contract/test_state.py::test_a_failed_transaction_leaves_nothing
V2.3.4:
  ru: один час приёма и один ключ записи не достаются двоим
  en: no hour of a doctor and no key of a record goes to two
  tests:
    - e2e/sync/test_moves.py::test_two_bookings_of_one_hour_wait_until_one_has_left_it
    - contract/test_state.py::test_two_live_pairs_cannot_share_a_key
V2.4.1:
  ru: попытки входа и подключения полиса ограничены; кто открывает необычно много записей, называет причину
  en: attempts to sign in and to link a policy are limited; who opens unusually many records gives a reason
  tests:
    - e2e/security/test_console_sign_in.py::test_repeated_failures_lock_sign_in_temporarily
    - e2e/links/test_citizen.py::test_foreign_policy_is_refused_without_details
    - e2e/security/test_unusual_reading.py::test_exceeding_view_limit_requires_reason

# ---------------------------------------------------------------- V3 web frontend
V3.2.1 V3.4.3 V3.4.4 V3.4.5 V3.4.6:
  ru: каждый ответ запрещает чужое содержимое, чужие рамки и угадывание типа
  en: every answer forbids foreign content, foreign frames and guessing the type
  tests:
    - e2e/console/test_console.py::test_every_response_has_security_headers
V3.3.1 V3.3.2 V3.3.3 V3.3.4:
  ru: у каждой cookie приставка `__Host-`, Secure, HttpOnly и SameSite
  en: every cookie has the prefix `__Host-`, Secure, HttpOnly and SameSite
  tests:
    - e2e/security/test_web_safety.py::test_every_cookie_is_host_only
V3.4.1:
  ru: по https каждый ответ просит браузер год приходить только так
  en: by https every answer asks the browser to come no other way for a year
  tests:
    - e2e/security/test_web_safety.py::test_every_response_has_hsts_header
V3.4.2:
  ru: другим сайтам не разрешено ничего
  en: other sites are allowed nothing
  tests:
    - e2e/security/test_web_safety.py::test_cors_is_not_enabled
V3.5.1 V3.5.2:
  ru: действие несёт метку своей страницы либо ключ в заголовке
  en: an act carries the mark of its own page, or a token in a header
  tests:
    - e2e/security/test_console_sign_in.py::test_cross_site_request_is_rejected
    - e2e/security/test_who_may.py::test_role_access_matches_matrix
V3.5.3:
  ru: GET ничего не меняет
  en: GET changes nothing
  tests:
    - e2e/security/test_web_safety.py::test_get_requests_do_not_change_state
V3.5.4:
  ru: >-
    страница граждан `/link` и пульт живут в одном процессе: откройте наружу `/link`, `/static` и `/hooks`, а
    пульт — под другим именем и только внутри
  en: >-
    the citizens' page `/link` and the console live in one process: open `/link`, `/static` and `/hooks` to the
    outside, and the console under another name, inside only
  state: operator
V3.5.5 V3.7.1 V4.3.1 V4.3.2 V4.4.1 V4.4.2 V4.4.3 V4.4.4:
  ru: postMessage, расширений браузера, GraphQL и WebSocket здесь нет
  en: there is no postMessage, no plug-in, no GraphQL and no WebSocket here
  state: absent

# ---------------------------------------------------------------- V4 API
V4.1.1:
  ru: у каждого ответа свой тип, у текста — кодировка
  en: every answer names its type, and text its charset
  tests:
    - e2e/security/test_web_safety.py::test_every_response_declares_content_type
V4.1.2:
  ru: "medmost с http на https не переводит: пусть прокси делает это лишь для страниц, не для `/api` и `/hooks`"
  en: >-
    medmost redirects nobody from http to https; let the proxy do so for pages only, not for `/api` and `/hooks`
  state: operator
V4.1.3 V15.3.4:
  ru: от `X-Forwarded-For` берётся только последний адрес, который приписал прокси
  en: of `X-Forwarded-For` only the last address counts, which the proxy has written
  tests:
    - e2e/security/test_console_sign_in.py::test_lockout_does_not_affect_other_addresses
V4.2.1:
  ru: запрос с двумя длинами отклоняется, соединение закрывается
  en: a request with two lengths is refused, and its connection closed
  tests:
    - e2e/security/test_web_safety.py::test_request_smuggling_is_rejected

# ---------------------------------------------------------------- V5 files
V5.1.1:
  ru: пульт принимает один вид файлов — подпись врача
  en: the console takes one sort of file, a doctor's signature
  page: documents.md
  says: {ru: подпис, en: signature}
V5.2.1 V5.2.2:
  ru: подпись не больше мегабайта и сверяется с документом
  en: a signature has a megabyte at most and is checked against the document
  tests:
    - e2e/documents/test_document_pages.py::test_document_is_signed_by_the_page
V5.2.3 V5.3.1 V5.4.3:
  ru: архивов пульт не принимает, а присланное никому не отдаёт
  en: the console takes no archives, and gives to nobody what was sent
  state: absent
V5.3.2:
  ru: файл выбирается из известных, имя из запроса путём не становится
  en: a file is chosen among known ones, no name from a request becomes a path
  tests:
    - e2e/console/test_console.py::test_static_files_prevent_path_traversal
    - unit/web/test_manual.py::test_unknown_file_is_not_served
V5.4.1 V5.4.2:
  ru: имена отдаваемых файлов составляет medmost
  en: medmost makes the names of the files it gives out
  tests:
    - e2e/console/test_export_limit.py::test_truncated_export_is_marked

# ---------------------------------------------------------------- V6 authentication
V6.1.1:
  ru: "[Пульт](console.md) говорит, сколько попыток даётся и почему чужой никого не запрёт"
  en: "[The console](console.md) tells how many tries there are, and why no stranger shuts anybody out"
  page: console.md
  says: {ru: После пяти неверных паролей, en: After five wrong passwords}
V6.1.2:
  ru: слова, которые в пароле почти не идут в счёт, названы в [Пульте](console.md)
  en: "[The console](console.md) names the words that count for little in a password"
  page: console.md
  says: {ru: "medmost, gosuslugi, emias", en: "medmost, gosuslugi, emias"}
V6.1.3:
  ru: пути входа — пароль, поставщик OpenID, ключ для программ — описаны в [Пульте](console.md)
  en: the ways in (password, OpenID provider, a program's token) are described in [The console](console.md)
  page: console.md
  says: {ru: провайдер OpenID, en: OpenID provider}
V6.2.1 V6.2.4 V6.2.11 V6.2.12:
  ru: не короче 10 знаков; расхожие, утёкшие и здешние слова почти не идут в счёт
  en: 10 characters or more; common, leaked and local words count for little
  tests:
    - unit/auth/test_passwords.py::test_weak_password_is_rejected
V6.2.2 V6.2.3 V7.5.2:
  ru: на странице «Мой вход» человек меняет пароль, назвав нынешний, и завершает другие свои сеансы
  en: on the page «My sign-in» people change their password by the present one, and end their other sessions
  tests:
    - e2e/security/test_second_factor.py::test_user_can_change_own_password
    - e2e/security/test_second_factor.py::test_user_can_end_other_sessions
V6.2.5 V6.2.9:
  ru: годятся любые знаки, до 200
  en: any signs will do, up to 200
  tests:
    - unit/auth/test_passwords.py::test_any_characters_are_allowed
V6.2.6 V6.2.7:
  ru: поле пароля скрыто, вставлять и хранить пароль браузеру не мешает ничто
  en: the field is masked, and nothing keeps a browser from pasting or remembering
  tests:
    - e2e/security/test_web_safety.py::test_password_field_is_masked_and_allows_pasting
V6.2.8:
  ru: пароль сверяется таким, каким введён
  en: a password is compared as it was typed
  tests:
    - unit/auth/test_passwords.py::test_password_is_compared_exactly
V6.2.10:
  ru: от времени пароль не устаревает
  en: no password grows too old
  tests:
    - e2e/security/test_web_safety.py::test_passwords_do_not_expire
V6.3.1:
  ru: попытки ограничены по имени и адресу
  en: tries are limited by name and address
  tests:
    - e2e/security/test_console_sign_in.py::test_repeated_failures_lock_sign_in_temporarily
    - unit/auth/test_guessing.py::test_unknown_addresses_are_throttled_during_distributed_guessing
V6.3.2:
  ru: в новом состоянии нет ни одного пользователя
  en: a new state has no users
  tests:
    - e2e/security/test_web_safety.py::test_new_database_has_no_accounts
V6.3.3:
  ru: роли из `console.second_factor` входят с кодом из приложения или ключом доступа
  en: roles of `console.second_factor` sign in with a code of an application or a passkey, too
  tests:
    - browser/test_passkeys.py::test_passkey_signs_in_and_recovery_code_replaces_a_lost_one
    - e2e/security/test_second_factor.py::test_role_requiring_second_factor_is_blocked_until_enrollment
    - e2e/security/test_second_factor.py::test_code_is_required_after_enrollment
V6.3.4:
  ru: мимо поставщика OpenID пароль не пускает, и у каждого адреса есть строка в таблице прав
  en: no password opens a way past the OpenID provider, and every route has its line in the table of rights
  tests:
    - e2e/security/test_openid.py::test_openid_user_password_and_role_cannot_be_set_locally
    - e2e/security/test_who_may.py::test_access_matrix_covers_every_route_and_role
V6.4.1 V6.4.2:
  ru: паролей medmost не выдаёт, подсказок и тайных вопросов нет
  en: medmost gives out no passwords, and has neither hints nor secret questions
  state: absent
V6.4.3:
  ru: новый пароль от администратора второго фактора не снимает
  en: a new password by the administrator takes no second factor away
  tests:
    - e2e/security/test_second_factor.py::test_password_reset_preserves_second_factor
V6.4.4:
  ru: потерянный второй фактор снимает администратор; кто его просит, удостоверяется он сам
  en: an administrator takes a lost second factor away, and makes sure who asks for it
  state: operator
V6.5.1:
  ru: код из приложения и код на бумаге годятся один раз
  en: a code of the application and one on paper are good once
  tests:
    - unit/auth/test_second_factor.py::test_code_is_valid_only_once
    - unit/auth/test_second_factor.py::test_recovery_code_is_valid_only_once
V6.5.2 V6.5.3 V6.5.4:
  ru: ключ — 160 случайных бит, код на бумаге — 120, хранится его отпечаток
  en: a key has 160 random bits, a code on paper 120, of which a digest is kept
  tests:
    - unit/auth/test_second_factor.py::test_secrets_are_long_and_unique
V6.5.5:
  ru: "код живёт полминуты, и ещё полминуты его можно дописать (RFC 6238)"
  en: a code lives for half a minute, and may be typed for another half (RFC 6238)
  tests:
    - unit/auth/test_second_factor.py::test_codes_match_the_rfc_test_vectors
V6.6.1 V6.6.2 V6.6.3 V6.8.3:
  ru: звонков, SMS и SAML нет
  en: there are no calls, no SMS and no SAML
  state: absent
V6.8.1 V10.5.2:
  ru: человека узнают по издателю и неизменному номеру у него, а не по имени
  en: a person is known by the issuer and the number there that never changes, not by a name
  tests:
    - e2e/security/test_openid.py::test_local_account_is_not_taken_over
V6.8.2 V9.1.1 V9.1.2 V9.1.3 V9.2.1 V9.2.2 V9.2.3 V10.5.4:
  ru: верят лишь токену, который подписал сам поставщик, для нас, на сейчас и в ответ на наш вопрос
  en: only a token is believed that the provider itself has signed, for us, for now, in answer to our question
  tests:
    - e2e/security/test_openid_tokens.py::test_invalid_token_is_rejected
V6.8.4:
  ru: второй фактор и время последнего подтверждения берутся из токена поставщика; не сказано — значит, не было
  en: second factor and time of the last proof are read from the provider's token; what it does not say was not
  tests:
    - e2e/security/test_openid_tokens.py::test_second_factor_is_read_from_claims
    - e2e/security/test_openid_tokens.py::test_authentication_time_is_read_from_claims
    - e2e/security/test_openid.py::test_reauthentication_requires_same_user
# ---------------------------------------------------------------- V7 sessions
V7.1.1:
  ru: сроки названы в [Пульте](console.md)
  en: "[The console](console.md) names the times"
  page: console.md
  says: {ru: 30 минут, en: 30 minutes}
V7.1.2 V7.1.3 V7.6.1:
  ru: "[Пульт](console.md) говорит, сколько сеансов бывает сразу и что остаётся после выхода у поставщика"
  en: >-
    [The console](console.md) tells how many sessions there may be, and what a sign-out at the provider leaves
  page: console.md
  says: {ru: несколько сеансов, en: A user can have several sessions}
V7.2.1 V8.2.1 V8.3.1:
  ru: право проверяет сервер при каждом запросе, по строке этого адреса
  en: the server checks the right at every request, by the line of its route
  tests:
    - e2e/security/test_who_may.py::test_role_access_matches_matrix
    - e2e/security/test_who_may.py::test_access_matrix_covers_every_route_and_role
V7.2.2 V7.2.3 V11.5.1:
  ru: ключи сеансов даёт генератор системы, не меньше 128 бит
  en: marks of sessions come from the system's generator, 128 bits at least
  tests:
    - unit/project/test_safe_code.py::test_secrets_do_not_use_predictable_generators
    - e2e/security/test_web_safety.py::test_sign_in_replaces_session_token
V7.2.4:
  ru: новый вход даёт новый сеанс и кончает прежний в этом браузере
  en: a new sign-in gives a new session, and ends the one that this browser had
  tests:
    - e2e/security/test_web_safety.py::test_sign_in_replaces_session_token
V7.3.1 V7.3.2:
  ru: сеанс кончается от бездействия и от возраста
  en: a session ends by idling and by age
  tests:
    - e2e/security/test_console_sign_in.py::test_session_has_idle_and_absolute_timeouts
V7.4.1:
  ru: после выхода прежний ключ сеанса не открывает ничего
  en: after a sign-out the session's token opens nothing
  tests:
    - e2e/security/test_web_safety.py::test_ended_session_is_rejected
V7.4.2 V7.4.3 V7.4.5:
  ru: отключение и новый пароль кончают все сеансы имени, и администратор может это сделать в любую минуту
  en: disabling and a new password end all sessions of a name, which an administrator can do at any time
  tests:
    - e2e/security/test_web_safety.py::test_ended_session_is_rejected
V7.4.4:
  ru: выход есть на каждой странице
  en: every page has the way out
  tests:
    - e2e/security/test_web_safety.py::test_every_page_has_sign_out_form
V7.5.1:
  ru: перед правкой пользователей пароль спрашивается снова
  en: before users are changed, the password is asked for again
  tests:
    - e2e/security/test_console_sign_in.py::test_sensitive_action_requires_reauthentication
V7.6.2:
  ru: чужая страница входа через поставщика не начнёт
  en: no page of somebody else begins a sign-in through the provider
  tests:
    - e2e/security/test_openid.py::test_cross_site_request_cannot_start_sign_in

# ---------------------------------------------------------------- V8 authorization
V8.1.1:
  ru: роли и их права — в [Пульте](console.md)
  en: "[The console](console.md) has the roles and what each may"
  page: console.md
  says: {ru: "`link-officer`", en: "`link-officer`"}
V8.1.2:
  ru: кому видны значения полей, сказано в [Пульте](console.md)
  en: "[The console](console.md) tells who sees the values of fields"
  page: console.md
  says: {ru: Значения записей видят, en: Field values are visible only}
V8.2.2:
  ru: учётчик видит записи своей организации, гражданин — свои полисы, сеанс — себя
  en: a clerk sees the own organisation's records, a citizen the own policies, a session itself
  tests:
    - e2e/security/test_who_may.py::test_clerk_accesses_only_own_organization
    - e2e/links/test_citizen.py::test_no_citizen_reaches_anothers_policy
    - e2e/security/test_who_may.py::test_session_routes_affect_only_own_session
V8.2.3 V15.3.1:
  ru: значения полей доходят лишь до ролей, которым они нужны
  en: values of fields reach only the roles that need them
  tests:
    - e2e/security/test_api_fuzzed.py::test_api_conforms_to_openapi_schema
    - unit/web/test_console_parts.py::test_admin_cannot_view_patient_records
V8.4.1:
  ru: одна установка служит одной организации
  en: one installation serves one organisation
  state: absent

# ---------------------------------------------------------------- V9, V10 tokens and OpenID
? >-
  V9.2.4 V10.2.2 V10.3.1 V10.3.2 V10.3.3 V10.3.4 V10.4.1 V10.4.2 V10.4.3 V10.4.4 V10.4.5 V10.4.6 V10.4.7
  V10.4.8 V10.4.9 V10.4.10 V10.4.11 V10.5.5 V10.6.1 V10.6.2 V10.7.1 V10.7.2 V10.7.3
: ru: medmost никому не выдаёт токенов и чужих токенов доступа не принимает; поставщик входа один
  en: medmost issues tokens to nobody and takes no access tokens of others; there is one provider
  state: absent
V10.1.1:
  ru: токены поставщика до браузера не доходят
  en: no token of the provider reaches the browser
  tests:
    - e2e/security/test_openid.py::test_provider_tokens_are_not_sent_to_browser
V10.1.2 V10.2.1 V10.5.1:
  ru: ответ поставщика принимается лишь в браузере, который спрашивал, и на тот самый вопрос
  en: the provider's answer is taken only in the browser that asked, and for that very question
  tests:
    - e2e/security/test_openid.py::test_callback_with_wrong_state_is_rejected
    - e2e/security/test_openid_tokens.py::test_invalid_token_is_rejected
V10.5.3:
  ru: поставщик, который называет себя другим именем, не принимается
  en: a provider that gives another name for itself is not taken
  tests:
    - e2e/security/test_openid_tokens.py::test_discovery_issuer_mismatch_is_rejected

# ---------------------------------------------------------------- V11 cryptography
V11.1.1:
  ru: как живут ключи, сказано в [Безопасности](security.md)
  en: "[Security](security.md) tells how keys live"
  page: security.md
  says: {ru: medmost key rotate, en: medmost key rotate}
V11.1.2:
  ru: все ключи и алгоритмы — в [Модели угроз](threats.md)
  en: all keys and algorithms stand in the [Threat model](threats.md)
  page: threats.md
  says: {ru: AES-256-GCM, en: AES-256-GCM}
V11.2.1 V11.3.1 V11.4.1:
  ru: слабых алгоритмов в коде нет; два исключения названы с причиной
  en: the code has no weak algorithm; two exceptions are named with their reason
  tests:
    - unit/project/test_safe_code.py::test_no_weak_algorithm_is_used
V11.2.2:
  ru: ключи меняются на ходу, и всё шифруется заново
  en: keys change while everything runs, and all is encrypted anew
  tests:
    - unit/features/keys/test_key_change.py::test_rotation_survives_a_kill_at_every_step
    - unit/features/keys/test_key_change.py::test_every_body_and_index_is_known_to_the_change
V11.2.3:
  ru: ключи состояния — 256 бит
  en: keys of the state have 256 bits
  tests:
    - unit/crypto/test_cipher.py::test_key_must_be_32_bytes_in_base64
V11.3.2 V11.3.3:
  ru: AES-256-GCM; изменённое и переставленное не открывается
  en: AES-256-GCM; what was changed or moved does not open
  tests:
    - unit/crypto/test_cipher.py::test_every_flipped_byte_is_rejected
    - unit/crypto/test_cipher.py::test_body_decrypts_only_in_its_original_context
V11.4.2:
  ru: пароли хранятся как Argon2id с параметрами OWASP
  en: passwords are kept as Argon2id with OWASP's parameters
  tests:
    - unit/auth/test_passwords.py::test_password_is_compared_exactly
V11.4.3:
  ru: записи журнала сцеплены SHA-256
  en: entries of the journal are chained by SHA-256
  tests:
    - unit/store/test_journal.py::test_a_changed_entry_is_found
V11.4.4:
  ru: ключи из паролей не выводятся
  en: no key is derived from a password
  state: absent
V11.6.1:
  ru: подписывает и проверяет OpenSSL или сертифицированное средство организации
  en: OpenSSL or the organisation's certified means signs and verifies
  tests:
    - unit/systems/test_signing.py::test_gost_cms_verifies_over_the_same_bytes
    - unit/systems/test_signing.py::test_external_command_gets_data_on_stdin

# ---------------------------------------------------------------- V12 secure communication
V12.1.1 V12.1.2 V12.2.1 V12.2.2:
  ru: >-
    https к пульту кончается на прокси, его версии, шифры и сертификат — дело прокси; наружу medmost ходит по
    TLS 1.2 и новее
  en: >-
    https to the console ends at the proxy, whose versions, ciphers and certificate are its own; medmost goes
    out by TLS 1.2 or newer
  state: operator
V12.1.3:
  ru: по сертификатам никто не входит
  en: nobody signs in by a certificate
  state: absent
V12.3.1:
  ru: >-
    к системам в бою ведёт только https. К PostgreSQL и брокеру TLS включает оператор: `sslmode=verify-full`,
    `amqps://`
  en: >-
    in a real environment only https leads to the systems. TLS to PostgreSQL and the broker is switched on by
    the operator: `sslmode=verify-full`, `amqps://`
  state: operator
V12.3.2 V12.3.4:
  ru: сертификат другой стороны проверяется всегда, свой центр можно назвать
  en: the other side's certificate is always checked, an authority of one's own can be named
  tests:
    - unit/project/test_safe_code.py::test_certificate_verification_is_never_disabled
    - contract/test_ways_to_systems.py::test_an_unknown_issuer_is_named_and_can_be_given
    - contract/test_secure.py::test_a_broker_of_another_authority_is_not_believed
V12.3.3:
  ru: "`/metrics` рабочих процессов отвечает по http: держите его в закрытой сети"
  en: "`/metrics` of workers answers by http: keep it in a closed network"
  state: operator

# ---------------------------------------------------------------- V13 configuration
V13.2.1:
  ru: >-
    системы выдают токены на время; ключи и пароли [меняются на ходу](security.md#смена-остальных-секретов), и о
    старых напоминает medmost; базе он может предъявить сертификат
  en: >-
    the systems issue short-lived tokens; keys and passwords [change while medmost
    runs](security.md#changing-other-secrets), and it reminds people of old ones; a database can be shown a
    certificate
  tests:
    - e2e/security/test_secret_renewal.py::test_new_secrets_are_used_without_a_restart
    - e2e/security/test_secret_renewal.py::test_old_webhook_secret_is_valid_during_grace_period
    - e2e/security/test_secret_renewal.py::test_new_database_password_is_used_for_next_connection
    - e2e/security/test_secret_renewal.py::test_old_secret_is_reported_until_rotated
V13.2.2:
  ru: службы systemd работают под своим пользователем; права в базе и у брокера даёт оператор
  en: >-
    the systemd units run as a user of their own; rights in the database and at the broker are the operator's to
    give
  state: operator
V13.2.3:
  ru: без своих паролей установка не запускается
  en: an installation does not start without passwords of its own
  tests:
    - e2e/security/test_web_safety.py::test_no_default_password_is_shipped
V13.3.1 V13.3.2:
  ru: >-
    секреты лежат вне настроек, ключ состояния — и в Vault или на токене; файл, открытый всем, отклоняется;
    `make check` ищет секреты в коде
  en: >-
    secrets lie outside the settings, the state's key in Vault or on a token if wanted; a file open to everyone
    is refused; `make check` searches the code for secrets
  tests:
    - unit/config/test_config.py::test_world_readable_secret_is_rejected
    - e2e/security/test_key_services.py::test_key_is_rotated_to_vault_and_then_to_token
V13.4.1 V13.4.3:
  ru: отдаются только файлы пульта, без списков папок
  en: only the console's own files are served, and no lists of folders
  tests:
    - e2e/console/test_console.py::test_static_files_prevent_path_traversal
V13.4.2 V16.5.1:
  ru: о внутренней ошибке снаружи узнают только код
  en: of an internal error the outside learns the code only
  tests:
    - e2e/console/test_console.py::test_unexpected_error_does_not_leak_data
V13.4.4:
  ru: на TRACE ответа нет
  en: TRACE is not answered
  tests:
    - e2e/security/test_web_safety.py::test_trace_method_is_rejected
V13.4.5:
  ru: без входа открыто лишь то, что так записано в таблице прав
  en: without a sign-in only that is open which the table of rights says
  tests:
    - e2e/security/test_who_may.py::test_role_access_matches_matrix

# ---------------------------------------------------------------- V14 data protection
V14.1.1 V14.1.2:
  ru: что хранится и как защищено — в [Безопасности](security.md)
  en: "[Security](security.md) tells what is kept and how it is protected"
  page: security.md
  says: {ru: AES-256-GCM, en: AES-256-GCM}
V14.2.1:
  ru: номер полиса в адрес не попадает
  en: no policy number stands in an address
  tests:
    - browser/test_console_acts.py::test_policy_number_never_appears_in_urls
V14.2.2 V14.3.2:
  ru: хранить страницы нельзя ни браузеру, ни прокси
  en: neither browser nor proxy may keep a page
  tests:
    - e2e/console/test_console.py::test_every_response_has_security_headers
V14.2.3 V14.2.4:
  ru: личное не выходит ни одним путём, кроме самих записей
  en: nothing personal gets out by any way but the records themselves
  tests:
    - e2e/sync/test_canary.py::test_nothing_personal_leaves_medmost
V14.3.1:
  ru: при выходе браузер забывает страницы
  en: at a sign-out the browser forgets the pages
  tests:
    - e2e/security/test_web_safety.py::test_sign_out_clears_site_data
V14.3.3:
  ru: в хранилище браузера не кладётся ничего
  en: nothing is put into the browser's storage
  tests:
    - unit/project/test_safe_code.py::test_pages_store_nothing_in_the_browser

# ---------------------------------------------------------------- V15 secure coding and architecture
V15.1.1 V15.2.1:
  ru: сроки стоят в [Безопасности](security.md), и выпуск, который их нарушает, не собирается без ошибки
  en: "[Security](security.md) has the times, and a release that breaks them ends with an error"
  tests:
    - unit/project/test_libraries.py::test_documented_deadlines_match_the_enforced_ones
    - unit/project/test_libraries.py::test_vulnerability_may_stay_open_only_until_its_deadline
    - unit/project/test_libraries.py::test_outdated_library_is_reported
V15.1.2:
  ru: список компонентов с лицензиями (CycloneDX) выходит с каждым выпуском
  en: a list of components with their licences (CycloneDX) comes with each release
  tests:
    - unit/project/test_release.py::test_release_is_reproducible
V15.1.3:
  ru: сколько чего нужно и где границы, говорят [Установка в бою](deployment.md) и [Пульт](console.md)
  en: >-
    [Running it for real](deployment.md) and [The console](console.md) tell how much is needed and where limits
    are
  page: console.md
  says: {ru: 100 000 строк, en: "100,000 rows"}
V15.2.2:
  ru: выгрузки и списки ограничены, страницы быстры и при многих записях
  en: exports and lists have limits, pages are quick over many records
  tests:
    - e2e/console/test_export_limit.py::test_truncated_export_is_marked
    - e2e/console/test_console_speed.py::test_every_page_is_fast_with_many_pairs
V15.2.3:
  ru: "[на сервер](deployment.md) ставится medmost без стенда, показа и их библиотек"
  en: "[a server](deployment.md) gets medmost without the stand, the demonstration and their libraries"
  tests:
    - unit/project/test_production.py::test_production_wheel_excludes_demo_and_simulator
    - unit/project/test_production.py::test_production_package_works_without_the_excluded_code
V15.3.2:
  ru: переадресации не исполняются
  en: redirects are not followed
  tests:
    - contract/test_systems_http.py::test_redirect_is_not_followed
V15.3.3:
  ru: лишнее поле в запросе — ошибка
  en: a field too many is an error
  tests:
    - e2e/security/test_web_safety.py::test_request_bodies_forbid_unknown_fields
    - e2e/security/test_console_sign_in.py::test_invalid_api_requests_return_problem_details
V15.3.6:
  ru: скрипты пульта не пишут в объекты по именам из данных
  en: the console's scripts write to no object by names from data
  tests:
    - unit/project/test_safe_code.py::test_scripts_do_not_assign_to_computed_properties
V15.3.7:
  ru: поле тела не берётся из адреса
  en: a field of the body is not taken from the address
  tests:
    - e2e/security/test_web_safety.py::test_body_field_is_not_read_from_query_string

# ---------------------------------------------------------------- V16 logging and errors
V16.1.1 V16.2.3:
  ru: какие журналы есть, что в них и где они — в [Модели угроз](threats.md)
  en: the [Threat model](threats.md) tells which logs there are, what they hold and where
  page: threats.md
  says: {ru: stderr, en: stderr}
V16.2.1 V16.2.2 V16.2.4:
  ru: строка JSON со временем UTC, событием и номером пути
  en: a line of JSON with the time in UTC, the event and the id of the way
  tests:
    - unit/server/test_logging.py::test_json_line_carries_correlation
V16.2.5:
  ru: личное и секреты скрываются по виду и по имени
  en: personal data and secrets are masked by form and by name
  tests:
    - unit/server/test_logging.py::test_personal_form_is_made_unreadable
    - unit/server/test_logging.py::test_hidden_key_hides_any_value
V16.3.1 V16.3.2 V16.3.3:
  ru: каждый вход, отказ во входе, в праве и в чужом действии виден в журнале
  en: every sign-in, and every refusal of one, of a right or of a foreign act, is in a log
  tests:
    - e2e/security/test_web_safety.py::test_rejected_requests_are_logged
    - e2e/security/test_console_sign_in.py::test_wrong_password_and_unknown_user_get_same_response
V16.3.4:
  ru: непредвиденная ошибка остаётся в журнале
  en: an unforeseen error stays in the log
  tests:
    - unit/server/test_logging.py::test_exception_comes_without_locals
V16.4.1:
  ru: перевод строки в значении второй записи не делает
  en: a line break in a value makes no second entry
  tests:
    - unit/server/test_logging.py::test_no_value_begins_a_line_of_its_own
V16.4.2:
  ru: правку, пропажу и вставку в журнале находит `medmost journal verify`, и у постороннего тоже
  en: "`medmost journal verify` finds what was changed, dropped or put into the journal, for outsiders, too"
  tests:
    - unit/store/test_journal.py::test_a_dropped_entry_is_found
    - unit/store/test_journal.py::test_a_forged_checkpoint_is_found
    - unit/features/journal/test_journal_file.py::test_each_change_is_named
V16.4.3:
  ru: контрольные точки журнала уходят на другую машину; строки из stderr передаёт туда сборщик журналов
  en: checkpoints of the journal go to another machine; a log collector takes the lines of stderr there
  state: operator
V16.5.2:
  ru: пока система молчит, её ждут, остальное идёт дальше
  en: a silent system is waited for, all else goes on
  tests:
    - contract/test_systems_http.py::test_breaker_pauses_a_dead_system
    - e2e/sync/test_outage.py::test_outage_ends_level_with_one_notice
V16.5.3:
  ru: после ошибки не остаётся ничего наполовину сделанного
  en: an error leaves nothing half done
  tests:
    - contract/test_state.py::test_a_failed_transaction_leaves_nothing
    - e2e/sync/test_faults.py::test_all_is_level_after_each_fault

# ---------------------------------------------------------------- V17 WebRTC
V17.1.1 V17.2.1 V17.2.2 V17.2.3 V17.2.4 V17.3.1 V17.3.2:
  ru: WebRTC здесь нет
  en: there is no WebRTC here
  state: absent
