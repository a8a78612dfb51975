<?xml version="1.0" encoding="UTF-8"?>
{% import "header.xml" as header with context %}
{% macro event_time() %}<effectiveTime value="{{ document.at | time }}"/>{% endmacro %}
{% macro taken() %}<effectiveTime value="{{ record.taken_at | time }}"/>{% endmacro %}
{% macro specimen_id() %}<id root="{{ organization.system }}.66" extension="{{ document.set }}-1"/>{% endmacro %}
{% macro device_id() %}<id root="{{ organization.system }}.67" extension="{{ record.device }}"/>{% endmacro %}

{% macro observation(test) %}
<observation classCode="OBS" moodCode="EVN">
  <code {{ code("1.2.643.5.1.13.13.11.1080", test.code) }}/>
  <statusCode code="completed"/>
  <effectiveTime value="{{ document.at | time }}"/>
  {% if test.value | is_number %}
  <value xsi:type="PQ" {{ header.quantity(test.value, test.unit) }}>{{ header.translation(test.value, test.unit) }}</value>
  {% else %}
  <value xsi:type="ST">{{ test.value }}</value>
  {% endif %}
  <interpretationCode {{ code("1.2.643.5.1.13.13.99.2.257", {"low": "L", "high": "H", "abnormal": "A"}.get(test.flag.value, "N")) }}/>
  <specimen><specimenRole>{{ specimen_id() }}</specimenRole></specimen>
  <performer><assignedEntity>{{ header.doctor_id() }}</assignedEntity></performer>
  <participant typeCode="DEV"><participantRole classCode="ROL">{{ device_id() }}</participantRole></participant>
  {% if test.low | is_number and test.high | is_number and test.unit %}
  <referenceRange><observationRange>
    <text>{{ test.low }}–{{ test.high }}</text>
    <value xsi:type="IVL_PQ">
      <low {{ header.quantity(test.low, test.unit) }}>{{ header.translation(test.low, test.unit) }}</low>
      <high {{ header.quantity(test.high, test.unit) }}>{{ header.translation(test.high, test.unit) }}</high>
    </value>
  </observationRange></referenceRange>
  {% endif %}
</observation>
{% endmacro %}

<ClinicalDocument xmlns="urn:hl7-org:v3" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xmlns:identity="urn:hl7-ru:identity" xmlns:address="urn:hl7-ru:address" xmlns:fias="urn:hl7-ru:fias"
  xmlns:medService="urn:hl7-ru:medService">
{{ header.beginning(edition.type, edition.template_id, edition.name) }}
{% call header.event("4", event_time()) %}{{ header.doctor_id() }}{{ header.doctor_post_and_name() }}{% endcall %}
<component><structuredBody>
  <component><section>
    {% call header.section("SPECIMENS") %}Исследованные материалы{% endcall %}
    <text>{{ record.specimen }}</text>
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <statusCode code="completed"/>
      {{ taken() }}
      <component><procedure classCode="PROC" moodCode="EVN">
        <code nullFlavor="NI"/>
        <statusCode code="completed"/>
        {{ taken() }}
        <specimen><specimenRole>
          {{ specimen_id() }}
          <specimenPlayingEntity classCode="ENT" determinerCode="INSTANCE">
            <code {{ code_of("1.2.643.5.1.13.13.99.2.1019", record.specimen) }}/>
            <quantity nullFlavor="NI"/>
          </specimenPlayingEntity>
        </specimenRole></specimen>
      </procedure></component>
    </organizer></entry>
  </section></component>
  <component><section>
    {% call header.section("ANALYSERS") %}Оборудование и расходные материалы{% endcall %}
    <text>{{ record.device }}</text>
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <statusCode code="completed"/>
      <participant typeCode="DEV"><participantRole classCode="ROL">
        {{ device_id() }}
        <playingDevice><manufacturerModelName>{{ record.device }}</manufacturerModelName></playingDevice>
      </participantRole></participant>
    </organizer></entry>
  </section></component>
  <component><section>
    {% call header.section("RESLAB") %}Результаты лабораторных исследований{% endcall %}
    {% if record.status == "cancelled" %}
    {% set reason = record.cancel_reason if record.cancel_reason else "Другое" %}
    <text>Исследование отменено: {{ reason }}</text>
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <code {{ code_of("1.2.643.5.1.13.13.99.2.1063", reason) }}/>
      <statusCode code="cancelled"/>
    </organizer></entry>
    {% else %}
    <text>
      {%- for test in record.observations %}{{ test.name }}: {{ test.value }}{% if test.unit %} {{ test.unit }}{% endif %}; {% endfor %}
      {%- if record.conclusion %}{{ record.conclusion }}{% endif -%}
    </text>
    <entry><organizer classCode="CLUSTER" moodCode="EVN">
      <statusCode code="completed"/>
      <component><organizer classCode="BATTERY" moodCode="EVN">
        <code nullFlavor="OTH"><originalText>Отдельные лабораторные тесты</originalText></code>
        <statusCode code="completed"/>
        {% for test in record.observations %}<component>{{ observation(test) }}</component>{% endfor %}
      </organizer></component>
    </organizer></entry>
    {% endif %}
  </section></component>
</structuredBody></component>
</ClinicalDocument>
