<?xml version="1.0" encoding="UTF-8"?>
{# An unverified draft: the body of edition 170 with the header of the newer editions. #}
{% import "header.xml" as header with context %}
{% import "assumed.xml" as assumed with context %}
<ClinicalDocument xmlns="urn:hl7-org:v3" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xmlns:identity="urn:hl7-ru:identity" xmlns:address="urn:hl7-ru:address" xmlns:fias="urn:hl7-ru:fias"
  xmlns:medService="urn:hl7-ru:medService">
{% call header.beginning(edition.type, edition.template_id, edition.name) %}
<code {{ code("1.2.643.5.1.13.13.11.1520", edition.number) }}>
  <translation {{ code("1.2.643.5.1.13.13.99.2.1079", "46") }}/>
</code>
{% endcall %}
<componentOf>
  <encompassingEncounter>
    <id root="{{ organization.system }}.15" extension="{{ record.case_number }}"/>
    <code {{ code("1.2.643.5.1.13.13.99.2.723", assumed.encounter) }}/>
    <medService:DocNumber>{{ record.card_number }}</medService:DocNumber>
  </encompassingEncounter>
</componentOf>
<component><structuredBody>
  <component><section>
    {% call header.section("IMM") %}Иммунизация{% endcall %}
    <text>{% if record.infection %}{{ record.infection }}: {% endif %}{{ record.vaccine }}, {{ record.date | day }}, доза {{ record.dose or "не указана" }}
      {%- if record.series %}, серия {{ record.series }}{% endif %}
      {%- if record.reaction %}, реакция: {{ record.reaction }}{% endif %}
      {%- if record.source_remarks is defined and record.source_remarks %}. {{ record.source_remarks }}{% endif %}</text>
    <entry><substanceAdministration classCode="SBADM" moodCode="EVN">
      <code {{ code("1.2.643.5.1.13.13.99.2.848", record.group_code) }}/>
      <effectiveTime value="{{ record.date | time }}"/>
      <consumable typeCode="CSM"><manufacturedProduct classCode="MANU">
        <manufacturedMaterial classCode="MMAT" determinerCode="KIND">
          <code {{ code("1.2.643.5.1.13.13.11.1078", record.vaccine_code) }}/>
        </manufacturedMaterial>
      </manufacturedProduct></consumable>
      {% if record.reaction %}
      <entryRelationship typeCode="COMP">{% call header.fact("10000") %}<value xsi:type="ST">{{ record.reaction }}</value>{% endcall %}</entryRelationship>
      {% endif %}
      <entryRelationship typeCode="COMP">{% call header.fact("9025") %}<value xsi:type="ST" nullFlavor="NAV"/>{% endcall %}</entryRelationship>
      {# Only the prefix of a dose identifies a booster: RV1 is one and V1 is not. A bare number is ambiguous. #}
      {% set booster = {"RV": "true", "R": "true", "V": "false"}.get((record.dose | string).rstrip("0123456789 -")) if record.dose else none %}
      {% if booster %}
      <entryRelationship typeCode="COMP">{% call header.fact("9026") %}<value xsi:type="BL" value="{{ booster }}"/>{% endcall %}</entryRelationship>
      {% endif %}
      {% if record.series %}
      <entryRelationship typeCode="COMP">{% call header.fact("9028") %}<value xsi:type="ST">{{ record.series }}</value>{% endcall %}</entryRelationship>
      {% endif %}
    </substanceAdministration></entry>
  </section></component>
</structuredBody></component>
</ClinicalDocument>
