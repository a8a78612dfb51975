{# The source of payment, which editions 75 and 110 require. The policy itself is in the header. #}
{% import "assumed.xml" as assumed with context %}
<participant typeCode="IND"><associatedEntity classCode="GUAR">
  <code {{ code("1.2.643.5.1.13.13.11.1039", assumed.payment) }}/>
  <identity:DocInfo>
    <identity:IdentityDocType xsi:type="CD" {{ code("1.2.643.5.1.13.13.99.2.724", "1") }}/>
    <identity:InsurancePolicyType xsi:type="CD" nullFlavor="NAV"/>
    <identity:Series xsi:type="ST" nullFlavor="NAV"/>
    <identity:Number xsi:type="ST" nullFlavor="NAV"/>
    <identity:INN xsi:type="ST" nullFlavor="NA"/>
    <identity:effectiveTime nullFlavor="NAV"/>
  </identity:DocInfo>
</associatedEntity></participant>
