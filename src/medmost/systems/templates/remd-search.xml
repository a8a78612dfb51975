{# The searchRegistryItem request to РЭМД, which lists an organization's documents. The SNILS is assumed to be optional. #}
<e:searchRegistryItemRequest xmlns:e="http://egisz.rosminzdrav.ru/iehr/emdr/service/">
<e:organization>{{ organization }}</e:organization>
<e:kind>{{ edition }}</e:kind>
<e:registerDateBegin>{{ since }}</e:registerDateBegin>
<e:registerDateEnd>{{ until }}</e:registerDateEnd>
{% if snils %}
<e:patientSnils>{{ snils }}</e:patientSnils>
{% endif %}
</e:searchRegistryItemRequest>
