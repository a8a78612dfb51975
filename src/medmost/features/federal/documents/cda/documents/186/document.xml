<?xml version="1.0" encoding="UTF-8"?>
{% import "header.xml" as header with context %}
{% import "assumed.xml" as assumed with context %}
{% import "narrative.xml" as narrative with context %}
{% macro event_time() %}<effectiveTime value="{{ document.at | time }}"/>{% endmacro %}
{% macro taken() %}<effectiveTime value="{{ (document.collected_at or record.taken_at) | time }}"/>{% endmacro %}
{% macro specimen_id(number) %}<id root="{{ organization.system }}.66" extension="{{ document.set }}-{{ number }}"/>{% endmacro %}
{# Each row refers to its own specimen. One without a name stands for the rows whose specimen is unknown. #}
{% set specimens = document.specimens | list if document.specimens else [{"name": record.specimen}] %}
{% macro specimen_of(row) %}
{% for specimen in specimens if not document.specimens or row in specimen.rows %}{{ specimen_id(specimens.index(specimen) + 1) }}{% endfor %}
{% endmacro %}
{% macro device() %}
<participant typeCode="DEV">
  {% if record.device %}
  <participantRole classCode="ROL"><id root="{{ organization.system }}.67" extension="{{ record.device }}"/>{{ caller() }}</participantRole>
  {% else %}
  <participantRole nullFlavor="NI"/>
  {% endif %}
</participant>
{% endmacro %}

{% macro limit(name, value, unit) %}
{% if value | is_number %}
<{{ name }} {{ header.quantity(value, unit) }}>{{ header.translation(value, unit) }}</{{ name }}>
{% else %}
<{{ name }} nullFlavor="NI"/>
{% endif %}
{% endmacro %}

{# A number whose unit has no certain code is sent as text, in the laboratory's own words. #}
{% macro observation(test, row) %}
{% set has_range = test.unit and (test.low | is_number or test.high | is_number) %}
{% set has_unit = (test.value | is_number or has_range) and has_code_of("1.2.643.5.1.13.13.11.1358", test.unit) %}
{% set flag = test.flag and test.flag | lookup({"normal": "N", "low": "L", "high": "H", "abnormal": "A"}) %}
<observation classCode="OBS" moodCode="EVN">
  <code {{ code("1.2.643.5.1.13.13.11.1080", test.code) }}/>
  <statusCode code="completed"/>
  <effectiveTime value="{{ document.at | time }}"/>
  {% if test.value | is_number and has_unit %}
  <value xsi:type="PQ" {{ header.quantity(test.value, test.unit) }}>{{ header.translation(test.value, test.unit) }}</value>
  {% else %}
  <value xsi:type="ST">{{ test.value }}{% if test.value | is_number and test.unit | unit %} {{ test.unit }}{% endif %}</value>
  {% endif %}
  {% if flag and has_code("1.2.643.5.1.13.13.99.2.257", flag) %}
  <interpretationCode {{ code("1.2.643.5.1.13.13.99.2.257", flag) }}/>
  {% else %}
  <interpretationCode nullFlavor="NI"/>
  {% endif %}
  <specimen><specimenRole>{{ specimen_of(row) }}</specimenRole></specimen>
  <performer><assignedEntity>{{ header.doctor_id() }}</assignedEntity></performer>
  {% call device() %}{% endcall %}
  {% if has_range and has_unit %}
  <referenceRange><observationRange>
    <text>{{ narrative.reference_range(test) }}</text>
    <value xsi:type="IVL_PQ">
      {{ limit("low", test.low, test.unit) }}
      {{ limit("high", test.high, test.unit) }}
    </value>
  </observationRange></referenceRange>
  {% endif %}
</observation>
{% endmacro %}

<ClinicalDocument xmlns="urn:hl7-org:v3" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xmlns:identity="urn:hl7-ru:identity" xmlns:address="urn:hl7-ru:address" xmlns:fias="urn:hl7-ru:fias"
  xmlns:medService="urn:hl7-ru:medService">
{{ header.beginning(edition.type, edition.template_id, edition.name) }}
{% block participants %}{% endblock %}
{% call header.event("4", event_time()) %}{{ header.doctor_id() }}{{ header.doctor_post_and_name() }}{% endcall %}
<component><structuredBody>
  <component><section>
    {% call header.section("SPECIMENS") %}Исследованные материалы{% endcall %}
    <text>{{ specimens | map(attribute="name") | select | join("; ") }}</text>
    {# A specimen cannot be listed here without a code. Only the first one must have it. #}
    {% for specimen in specimens %}
    {% set is_first = loop.first %}
    {% set specimen_code %}{% block specimen scoped %}{% if is_first or (specimen.name and has_code_of("1.2.643.5.1.13.13.99.2.1019", specimen.name)) %}<code {{ code_of("1.2.643.5.1.13.13.99.2.1019", specimen.name) }}/>{% endif %}{% endblock %}{% endset %}
    {% if specimen_code %}
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <statusCode code="completed"/>
      {{ taken() }}
      <component><procedure classCode="PROC" moodCode="EVN">
        <code nullFlavor="NI"/>
        <statusCode code="completed"/>
        {{ taken() }}
        <specimen><specimenRole>
          {{ specimen_id(loop.index) }}
          <specimenPlayingEntity classCode="ENT" determinerCode="INSTANCE">
            {{ specimen_code }}
            <quantity nullFlavor="NI"/>
          </specimenPlayingEntity>
        </specimenRole></specimen>
      </procedure></component>
    </organizer></entry>
    {% endif %}
    {% endfor %}
  </section></component>
  <component><section>
    {% call header.section("ANALYSERS") %}Оборудование и расходные материалы{% endcall %}
    <text>{{ record.device or "Нет сведений" }}</text>
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <statusCode code="completed"/>
      {% call device() %}<playingDevice><manufacturerModelName>{{ record.device }}</manufacturerModelName></playingDevice>{% endcall %}
    </organizer></entry>
  </section></component>
  <component><section>
    {% call header.section("RESLAB") %}Результаты лабораторных исследований{% endcall %}
    {% if record.status == "cancelled" %}
    {% block canceled scoped %}
    <text>Исследование отменено{% if record.cancel_reason %}: {{ record.cancel_reason }}{% endif %}</text>
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <code {{ code_of("1.2.643.5.1.13.13.99.2.1063", record.cancel_reason or assumed.cancel_reason) }}/>
      <statusCode code="cancelled"/>
    </organizer></entry>
    {% endblock %}
    {% else %}
    <text>
      {% if document.title %}<paragraph>{{ document.title }}</paragraph>{% endif %}
      {% for test in record.observations %}<paragraph>{{ narrative.result(test) }}</paragraph>{% endfor %}
      {% set collected = document.collected_at | day if document.collected_at else none %}
      {# The conclusion can call the day of collection the date of the study. #}
      {% for line in (record.conclusion | lines if record.conclusion else ()) if line != "Дата исследования: " ~ collected %}<paragraph>{{ line }}</paragraph>{% endfor %}
      {% if collected %}
      <paragraph>Дата взятия биоматериала: {{ collected }}</paragraph>
      {% if record.taken_at %}<paragraph>Дата исследования: {{ record.taken_at | day }}</paragraph>{% endif %}
      {% endif %}
      {% include "references.xml" %}
    </text>
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <statusCode code="completed"/>
      <component><organizer classCode="BATTERY" moodCode="EVN">
        <code nullFlavor="OTH"><originalText>Отдельные лабораторные тесты</originalText></code>
        <statusCode code="completed"/>
        {# Every row is in the text above. The rules require at least one entry, with a federal code and a value. #}
        {% set rows = record.observations | list %}
        {% for test in rows if test.value and has_code("1.2.643.5.1.13.13.11.1080", test.code) %}
        <component>{{ observation(test, rows.index(test)) }}</component>
        {% else %}
        {# No row qualifies, so report the code or the value that each row is missing. #}
        {% for test in record.observations %}{{ code("1.2.643.5.1.13.13.11.1080", test.code) }}{{ test.value }}{% endfor %}
        {% endfor %}
      </organizer></component>
    </organizer></entry>
    {% endif %}
  </section></component>
</structuredBody></component>
</ClinicalDocument>
