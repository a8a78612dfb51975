site_name: medmost
site_description: Двусторонняя синхронизация Госуслуг и ЕМИАС · Two-way synchronization of Gosuslugi and EMIAS
docs_dir: docs
site_dir: site
use_directory_urls: false
exclude_docs: |
  *.py
  __pycache__/
  /asvs.yaml
  /README.md
  /theme/
hooks:
  - docs/hooks.py # builds the sidebar and separates the languages
theme:
  name: material
  custom_dir: docs/theme
  font: false # the default fonts are loaded from Google
  features:
    - navigation.sections
    - content.code.copy
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/name:markdown.extensions.toc.slugify_unicode
plugins:
  - search:
      separator: '[\s\-,:;!?=()\[\]«»"/]+|\.(?!\d)'
      pipeline: [stopWordFilter]
validation:
  nav:
    omitted_files: warn
  links:
    anchors: warn
    unrecognized_links: warn
