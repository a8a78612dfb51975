{% extends "186/document.xml" %}
{% block specimen %}{% if is_first or (specimen.name and has_code_of("1.2.643.5.1.13.13.11.1081", specimen.name)) %}<code {{ code_of("1.2.643.5.1.13.13.11.1081", specimen.name) }}/>{% endif %}{% endblock %}
{# This edition cannot report a canceled study. #}
{% block canceled %}{% endblock %}
{% block participants %}{% include "payment.xml" %}{% endblock %}
