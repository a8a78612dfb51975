"""The job positions of the simulated doctors. The hub identifies a position only by its НСИ code."""

import csv

POSITIONS_CSV = """\
code,gosuslugi,emias,title,min_age,max_age,sex
110,110,602|200|2017,Врач-терапевт участковый,18,,
59,59,201,Врач-педиатр участковый,,17,
122,122,3,Врач-хирург,,,
54,54,6,Врач-офтальмолог,,,
53,53,603,Врач-оториноларинголог,,,
117,117,2,Врач-уролог,,,
45,45,18,Врач-невролог,,,
34,34,11,Врач-кардиолог,,,
125,125,8,Врач-эндокринолог,,,
24,24,2028,Врач-дерматовенеролог,,,
13,13,46,Врач-акушер-гинеколог,,,female
"""
"""The crosswalk from EMIAS specialties to positions, which `--write-config` also gives to medmost."""
_ROWS = list(csv.DictReader(POSITIONS_CSV.splitlines()))
POSITION_NAMES = {"109": "Врач-терапевт"} | {row["code"]: row["title"] for row in _ROWS}
POSITION_BY_SPECIALTY = {specialty: row["code"] for row in _ROWS for specialty in row["emias"].split("|")}
