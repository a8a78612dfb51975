{# A document/literal WSDL 1.1. `operations` lists (name, request element, response element), and `types` is the file with their schema. #}
<wsdl:definitions targetNamespace="{{ namespace }}" xmlns:tns="{{ namespace }}" xmlns:wsdl="http://schemas.xmlsoap.org/wsdl/" xmlns:soap="http://schemas.xmlsoap.org/wsdl/soap/" xmlns:soap12="http://schemas.xmlsoap.org/wsdl/soap12/">
<wsdl:types>
{% include types %}
</wsdl:types>
{% for name, request, response in operations %}
<wsdl:message name="{{ name }}Request"><wsdl:part name="body" element="tns:{{ request }}"/></wsdl:message>
<wsdl:message name="{{ name }}Response"><wsdl:part name="body" element="tns:{{ response }}"/></wsdl:message>
{% endfor %}
<wsdl:portType name="{{ service }}">
{% for name, _, _ in operations %}
<wsdl:operation name="{{ name }}"><wsdl:input message="tns:{{ name }}Request"/><wsdl:output message="tns:{{ name }}Response"/></wsdl:operation>
{% endfor %}
</wsdl:portType>
{% for soap in ("soap", "soap12") %}
<wsdl:binding name="{{ service }}{{ soap|capitalize }}" type="tns:{{ service }}">
<{{ soap }}:binding style="document" transport="http://schemas.xmlsoap.org/soap/http"/>
{% for name, _, _ in operations %}
<wsdl:operation name="{{ name }}"><{{ soap }}:operation soapAction="{{ name }}"/><wsdl:input><{{ soap }}:body use="literal"/></wsdl:input><wsdl:output><{{ soap }}:body use="literal"/></wsdl:output></wsdl:operation>
{% endfor %}
</wsdl:binding>
{% endfor %}
<wsdl:service name="{{ service }}">
{% for soap in ("soap", "soap12") %}
<wsdl:port name="{{ service }}{{ soap|capitalize }}" binding="tns:{{ service }}{{ soap|capitalize }}"><{{ soap }}:address location="{{ address }}"/></wsdl:port>
{% endfor %}
</wsdl:service>
</wsdl:definitions>
