<m:getPersonDataRequest xmlns:m="{{ namespace }}/mpiPersonInfoSchema" xmlns:c="{{ namespace }}/commonTypes">
  <c:externalRequestId>{{ request }}</c:externalRequestId>
  <m:personDataSearchParams>
    <m:personSearchInfo>
      {% if number %}
      <m:pcy><c:enp>{{ number }}</c:enp></m:pcy>
      {% endif %}
    </m:personSearchInfo>
    <m:show>Person OmsPolicy Attach</m:show>
  </m:personDataSearchParams>
</m:getPersonDataRequest>
