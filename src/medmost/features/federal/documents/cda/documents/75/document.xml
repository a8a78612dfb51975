{% extends "186/document.xml" %}
{% block specimen %}<code {{ code_of("1.2.643.5.1.13.13.11.1081", record.specimen) }}/>{% endblock %}
{# This edition cannot report a canceled study. #}
{% block canceled %}{% endblock %}
{% block participants %}{% include "payment.xml" %}{% endblock %}
