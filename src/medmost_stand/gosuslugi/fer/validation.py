"""The hub's validation of the responses from a clinic's system, in version 2 of the protocol."""

import re
from typing import Final

from lxml import etree

_CHILDREN: Final = {
    "GetPatientInfoResponse": "Session_ID (Patient_Id (Referrals )?|Error )",
    "GetMOInfoExtendedResponse": "Session_ID (MO_List |Error )",
    "GetServicePostSpecsInfoResponse": "Session_ID (Service_Post_Specs |Error )",
    "GetMOResourceInfoResponse": "Session_ID (MO_Resource_List |Error )",
    "GetScheduleInfoResponse": "Session_ID (Schedule |Error )",
    "CreateAppointmentResponse": "Session_ID Book_Id_Mis Status Slot_Id Visit_Time (Room )?",
    "CancelAppointmentResponse": "Book_Id_Mis Status_Code Comment ",
    "Error": "Error_Code Error_Message (Validation_Error )?",
    "Status": "Status_Code (Comment )?(Parameters )?",
    "MO_List": "(MO )+",
    "MO": "MO_Id MO_OID MO_Name MO_Address (MO_Phone )?(Age_Group )?",
    "Service_Post_Specs": "(Service_Post |Service_Specialty )+",
    "Service_Post": "Post (Services_Info )?",
    "Post": "Post_Id (Add_Info_Post )?",
    "MO_Resource_List": "(MO_Available )+",
    "MO_Available": "MO Resource_Available ",
    "Resource_Available": "(Resource )+",
    "Resource": "(Specialist |Room )(Available_Dates )?(Age_Group )?",
    "Specialist": "Last_Name First_Name (Middle_Name )?SNILS Post ",
    "Schedule": "(Slots )+",
    "Slots": "Slot_Id VisitTime (Room )?",
}
"""A regular expression for the children of each element. Every name is followed by a space."""
_TEXTS: Final = {
    "Slot_Id": "[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}",
    "SNILS": "[0-9]{11}",
    "Post_Id": "[0-9]+",
    "Book_Id_Mis": ".*",
    "Comment": ".*",
}
"""A regular expression for the text of an element. Any other element must not be empty."""


def invalid_element(response: etree._Element) -> str | None:
    """Return the name of the first element that violates the protocol, or None if the response is valid."""
    for element in response.iter(etree.Element):
        name = str(etree.QName(element).localname)
        children = "".join(f"{etree.QName(child).localname} " for child in element.iterchildren("{*}*"))
        text = " ".join((element.text or "").split())
        if name in _CHILDREN:
            if not re.fullmatch(_CHILDREN[name], children):
                return name
        elif not children and not re.fullmatch(_TEXTS.get(name, ".+"), text):
            return name
    return None
