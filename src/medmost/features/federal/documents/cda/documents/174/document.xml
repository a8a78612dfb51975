<?xml version="1.0" encoding="UTF-8"?>
{% import "header.xml" as header with context %}
{% import "assumed.xml" as assumed with context %}
{% import "narrative.xml" as narrative with context %}
{% macro studied() %}<effectiveTime><low value="{{ record.taken_at | time }}"/></effectiveTime>{% endmacro %}

<ClinicalDocument xmlns="urn:hl7-org:v3" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xmlns:identity="urn:hl7-ru:identity" xmlns:address="urn:hl7-ru:address" xmlns:fias="urn:hl7-ru:fias"
  xmlns:medService="urn:hl7-ru:medService">
{{ header.beginning(edition.type, edition.template_id, edition.name) }}
{% block participants %}{% endblock %}
{% call header.event("3", studied()) %}{{ header.doctor() }}{% endcall %}
<component><structuredBody>
  <component><section>
    {% call header.section("DOCINFO") %}Сведения о документе{% endcall %}
    <text>{{ record.title }}</text>
    <entry>{% call header.fact("800") %}<value xsi:type="CD" {{ code("1.2.643.5.1.13.13.11.1007", assumed.visit_order) }}/>{% endcall %}</entry>
    <entry>{% call header.fact("838") %}<value xsi:type="CD" nullFlavor="NA"/>{% endcall %}</entry>
    <entry>{% call header.fact("801") %}<value xsi:type="CD" {{ code("1.2.643.5.1.13.13.11.1008", assumed.place) }}/>{% endcall %}</entry>
    <entry><act classCode="ACT" moodCode="EVN">
      <code {{ code("1.2.643.5.1.13.13.11.1471", record.study_code) }}/>
      {% block study scoped %}
      {{ studied() }}
      {% if record.device %}
      <entryRelationship typeCode="COMP"><observation classCode="OBS" moodCode="EVN">
        <code {{ code("1.2.643.5.1.13.13.99.2.166", "8023") }}/>
        <participant typeCode="DEV"><participantRole classCode="ROL">
          <id root="{{ organization.system }}.67" extension="{{ record.device }}"/>
          <playingDevice><manufacturerModelName>{{ record.device }}</manufacturerModelName></playingDevice>
        </participantRole></participant>
      </observation></entryRelationship>
      {% endif %}
      {% endblock %}
    </act></entry>
  </section></component>
  <component><section>
    {% call header.section("RESINFO") %}Заключение{% endcall %}
    <text>
      {% if record.observations %}{% for test in record.observations %}<paragraph>{{ narrative.result(test) }}</paragraph>{% endfor %}{% endif %}
      {% for line in record.conclusion | lines %}<paragraph>{{ line }}</paragraph>{% endfor +%}
      {% include "references.xml" %}
    </text>
    {% block protocol_number scoped %}
    <entry>{% call header.fact("8024") %}<value xsi:type="ST">{{ document.set }}</value>{% endcall %}</entry>
    {% endblock %}
    <entry>{% call header.fact("1805") %}<value xsi:type="ST">
      {%- for test in record.observations or () %}{{ narrative.result(test) }}; {% endfor -%}
      {{ record.title }}</value>{% endcall %}</entry>
    <entry>{% call header.fact("1806") %}<value xsi:type="ST">{{ record.conclusion }}</value>{% endcall %}</entry>
  </section></component>
</structuredBody></component>
</ClinicalDocument>
