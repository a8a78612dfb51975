{# The SOAP envelope for all services behind ИПС. The digests and the signature are added during signing. #}
{% set soap = "http://www.w3.org/2003/05/soap-envelope" if version == "1.2" else "http://schemas.xmlsoap.org/soap/envelope/" %}
{% set oasis = "http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss-" %}
{% set c14n = "http://www.w3.org/2001/10/xml-exc-c14n#" %}
<s:Envelope xmlns:s="{{ soap }}" xmlns:wsa="http://www.w3.org/2005/08/addressing" xmlns:wsu="{{ oasis }}wssecurity-utility-1.0.xsd" xmlns:wsse="{{ oasis }}wssecurity-secext-1.0.xsd" xmlns:ds="http://www.w3.org/2000/09/xmldsig#" xmlns:egisz="http://egisz.rosminzdrav.ru">
<s:Header>
<egisz:transportHeader><egisz:authInfo><egisz:clientEntityId>{{ client_entity_id }}</egisz:clientEntityId></egisz:authInfo></egisz:transportHeader>
<wsa:Action wsu:Id="id-action">{{ action }}</wsa:Action>
<wsa:MessageID wsu:Id="id-message">{{ message_id }}</wsa:MessageID>
<wsa:To wsu:Id="id-to">{{ to }}</wsa:To>
<wsa:ReplyTo wsu:Id="id-reply"><wsa:Address>{{ reply_to }}</wsa:Address></wsa:ReplyTo>
{% if relates_to %}
<wsa:RelatesTo>{{ relates_to }}</wsa:RelatesTo>
{% endif %}
<wsse:Security>
<wsse:BinarySecurityToken wsu:Id="X509-1" EncodingType="{{ oasis }}soap-message-security-1.0#Base64Binary" ValueType="{{ oasis }}x509-token-profile-1.0#X509v3">{{ certificate }}</wsse:BinarySecurityToken>
<ds:Signature Id="SIG-1"><ds:SignedInfo><ds:CanonicalizationMethod Algorithm="{{ c14n }}"/><ds:SignatureMethod Algorithm="{{ signature_algorithm }}"/>
{% for id in ("body", "TS-1", "id-message", "id-reply", "id-to", "id-action") %}
<ds:Reference URI="#{{ id }}"><ds:Transforms><ds:Transform Algorithm="{{ c14n }}"/></ds:Transforms><ds:DigestMethod Algorithm="{{ digest_algorithm }}"/><ds:DigestValue/></ds:Reference>
{% endfor %}
</ds:SignedInfo><ds:SignatureValue/><ds:KeyInfo Id="KI-1"><wsse:SecurityTokenReference wsu:Id="STR-1"><wsse:Reference URI="#X509-1" ValueType="{{ oasis }}x509-token-profile-1.0#X509v3"/></wsse:SecurityTokenReference></ds:KeyInfo></ds:Signature>
<wsu:Timestamp wsu:Id="TS-1"><wsu:Created>{{ created }}</wsu:Created><wsu:Expires>{{ expires }}</wsu:Expires></wsu:Timestamp>
</wsse:Security>
</s:Header>
<s:Body wsu:Id="body">{{ body }}</s:Body>
</s:Envelope>
