site_name: medmost
site_description: Двусторонняя синхронизация Госуслуг и ЕМИАС · Two-way synchronization of Gosuslugi and EMIAS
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
      - Ввод в эксплуатацию: ru/going-live.md
      - Архитектура: ru/architecture.md
      - Правила синхронизации: ru/rules.md
      - Состояния: ru/states.md
      - Соответствие полей: ru/mapping.md
      - Слияние и идентификация пациентов: ru/matching.md
      - Язык таблиц соответствия: ru/mapping-language.md
      - Подключение другой медицинской системы: ru/systems.md
      - Документы и РЭМД: ru/documents.md
      - Настройки: ru/configuration.md
      - RabbitMQ и Kafka: ru/brokers.md
      - Команды: ru/commands.md
      - Веб-консоль: ru/console.md
      - Тестовый стенд: ru/stand.md
      - Согласие гражданина и подключение полиса: ru/linking.md
      - Запись к врачу через КУ ФЭР: ru/booking.md
      - Проверка полисов в ФЕРЗЛ: ru/policies.md
      - Статусы заявлений через СМЭВ 3: ru/requests.md
      - ЕСИА и API заявлений на стенде: ru/esia.md
      - Экраны стенда: ru/screens.md
      - Детерминированная симуляция: ru/simulation.md
      - Устранение неполадок и восстановление: ru/recovery.md
      - PostgreSQL: ru/postgresql.md
      - Развёртывание: ru/deployment.md
      - Производительность: ru/performance.md
      - Коды ошибок: ru/errors.md
      - Безопасность и персональные данные: ru/security.md
      - Модель угроз: ru/threats.md
      - ASVS: ru/asvs.md
      - Проектные решения: ru/decisions.md
      - Глоссарий: ru/glossary.md
  - English:
      - Overview: en/index.md
      - Quick start: en/first-hour.md
      - Acceptance tests: en/acceptance.md
      - Migration and audit: en/migration.md
      - Registration: en/registration.md
      - Going live: en/going-live.md
      - Architecture: en/architecture.md
      - Synchronization rules: en/rules.md
      - States: en/states.md
      - Field mapping: en/mapping.md
      - Merging and patient matching: en/matching.md
      - Connecting another clinic system: en/systems.md
      - Documents and РЭМД: en/documents.md
      - The mapping language: en/mapping-language.md
      - Configuration: en/configuration.md
      - RabbitMQ and Kafka: en/brokers.md
      - Commands: en/commands.md
      - Web console: en/console.md
      - Simulator: en/stand.md
      - Citizen consent and linking: en/linking.md
      - Booking through FER: en/booking.md
      - Policy validation with FERZL: en/policies.md
      - Request statuses through SMEV 3: en/requests.md
      - ESIA and the order API on the simulator: en/esia.md
      - Simulator screens: en/screens.md
      - Deterministic simulation testing: en/simulation.md
      - Troubleshooting and recovery: en/recovery.md
      - PostgreSQL: en/postgresql.md
      - Deployment: en/deployment.md
      - Performance: en/performance.md
      - Error codes: en/errors.md
      - Security and personal data: en/security.md
      - Threat model: en/threats.md
      - ASVS: en/asvs.md
      - Design decisions: en/decisions.md
      - Glossary: en/glossary.md
