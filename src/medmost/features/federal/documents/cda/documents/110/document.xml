{% extends "174/document.xml" %}
{% block participants %}{% include "payment.xml" %}{% endblock %}
{% block study %}<statusCode code="completed"/><effectiveTime><low value="{{ record.taken_at | time }}"/></effectiveTime>{% endblock %}
{% block protocol_number %}{% endblock %}
