{# The last paragraphs of a result: the parts of it that are elsewhere. #}
{% if document.has_file %}<paragraph>К результату приложен файл, его можно получить в медицинской организации</paragraph>{% endif %}
