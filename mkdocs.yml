site_name: medmost
site_description: Держит Госуслуги и ЕМИАС в согласии · Keeps Gosuslugi and EMIAS in step
docs_dir: docs
site_dir: site
use_directory_urls: false # so that the built pages open from disk, without a server
exclude_docs: |
  build.py
theme:
  name: mkdocs
  locale: ru
  highlightjs: false # it would be fetched from a foreign network
markdown_extensions:
  - tables
  - fenced_code
  - sane_lists
  - toc:
      slugify: !!python/name:markdown.extensions.toc.slugify_unicode
plugins: [] # no search: its scripts know Russian only with a dictionary from elsewhere
validation:
  links:
    anchors: warn
    unrecognized_links: warn
nav:
  - Выбор языка · Language: index.md
  - Русский:
      - Обзор: ru/index.md
      - Быстрый старт: ru/first-hour.md
      - Испытания: ru/acceptance.md
      - Миграция и сверка: ru/migration.md
      - Регистрация: ru/registration.md
      - Ввод в работу: ru/going-live.md
      - Архитектура: ru/architecture.md
      - Правила: ru/rules.md
      - Состояния: ru/states.md
      - Соответствие полей: ru/mapping.md
      - Слияние и идентификация пациентов: ru/matching.md
      - Язык таблиц: ru/mapping-language.md
      - Своя система: ru/systems.md
      - Документы и РЭМД: ru/documents.md
      - Настройки: ru/configuration.md
      - RabbitMQ и Kafka: ru/brokers.md
      - Команды: ru/commands.md
      - Пульт: ru/console.md
      - Стенд: ru/stand.md
      - Подключение гражданином: ru/linking.md
      - Запись к врачу: ru/booking.md
      - Полисы и ФЕРЗЛ: ru/policies.md
      - Статусы заявлений: ru/requests.md
      - ЕСИА и заявления: ru/esia.md
      - Экраны стенда: ru/screens.md
      - Симуляция: ru/simulation.md
      - Восстановление: ru/recovery.md
      - Состояние на PostgreSQL: ru/postgresql.md
      - Установка в бою: ru/deployment.md
      - Скорость: ru/performance.md
      - Коды ошибок: ru/errors.md
      - Безопасность: ru/security.md
      - Модель угроз: ru/threats.md
      - ASVS: ru/asvs.md
      - Проектные решения: ru/decisions.md
      - Глоссарий: ru/glossary.md
  - English:
      - Overview: en/index.md
      - Quick start: en/first-hour.md
      - Test programme: en/acceptance.md
      - Migration and audit: en/migration.md
      - Registration: en/registration.md
      - Going live: en/going-live.md
      - Architecture: en/architecture.md
      - Rules: en/rules.md
      - States: en/states.md
      - Field mapping: en/mapping.md
      - Merging and patient matching: en/matching.md
      - Your own system: en/systems.md
      - Documents and РЭМД: en/documents.md
      - Mapping language: en/mapping-language.md
      - Configuration: en/configuration.md
      - RabbitMQ and Kafka: en/brokers.md
      - Commands: en/commands.md
      - The console: en/console.md
      - The stand: en/stand.md
      - Linking by the citizen: en/linking.md
      - Booking: en/booking.md
      - Policies and ФЕРЗЛ: en/policies.md
      - Statuses of requests: en/requests.md
      - ESIA and orders: en/esia.md
      - Simulator screens: en/screens.md
      - Simulation: en/simulation.md
      - Recovery: en/recovery.md
      - State on PostgreSQL: en/postgresql.md
      - Running it for real: en/deployment.md
      - Performance: en/performance.md
      - Error codes: en/errors.md
      - Security: en/security.md
      - Threat model: en/threats.md
      - ASVS: en/asvs.md
      - Design decisions: en/decisions.md
      - Glossary: en/glossary.md
