{# The last paragraphs of a result: an outside laboratory, and a linked file. #}
{% if document.performers %}<paragraph>Исполнитель: {{ document.performers }}</paragraph>{% endif %}
{% if document.has_file %}<paragraph>К результату приложен файл, его можно получить в медицинской организации</paragraph>{% endif %}
