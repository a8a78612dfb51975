{# The narrative part of a document. It contains only data from the record. #}
{% macro reference_range(test) -%}
  {%- if test.low and test.high -%}{{ test.low }}–{{ test.high }}
  {%- elif test.low -%}от {{ test.low }}
  {%- else -%}до {{ test.high }}
  {%- endif -%}
{%- endmacro %}

{% macro result(test) -%}
  {{ test.name }}{% if test.value %}: {{ test.value }}{% elif test.unit | unit %},{% endif %}{% if test.unit | unit %} {{ test.unit }}{% endif %}
  {%- if test.low or test.high %}, референсный интервал {{ reference_range(test) }}{% endif %}
  {%- if test.flag %}, {{ test.flag | lookup({"normal": "норма", "low": "ниже нормы", "high": "выше нормы", "abnormal": "отклонение от нормы"}) }}{% endif %}
{%- endmacro %}
