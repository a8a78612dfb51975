{# Administrative codes that the editions require, that cannot be marked as unknown, and that the built-in
   mappings do not provide. Check them before the first document is signed, and confirm them by setting
   gosuslugi.remd.defaults_confirmed. To change one, copy this file to
   documents/ in the configuration and set a constant or a field of the record, such as record.visit_order. #}
{% set visit_order = "1" %} {# 11.1007: a first visit (editions 174 and 110) #}
{% set place = "1" %} {# 11.1008: an outpatient clinic (174 and 110) #}
{% set encounter = "1" %} {# 99.2.723: an outpatient case (170 and 220) #}
{% set card = "41" %} {# 11.1522: an outpatient's medical record (170) #}
{% set payment = "1" %} {# 11.1039: compulsory medical insurance (75 and 110) #}
{% set cancel_reason = "Другое" %} {# 99.2.1063: "other", if the record gives no reason (186) #}
