# A note on a FHIR Specimen that reports can share is shown only if it consists of these phrases.
# It must name a defect. Each of its clauses must have a defect or advice, or be only a material or a degree.
# Case, «ё», hyphens and slashes do not matter. A final * stands for one of the endings, or for none.
#
# To add phrases, create templates/specimen-defects.yaml in the configuration directory with the same keys.
# Never add a test, a finding, a name or a number: the specimen may also serve a withheld test.

defects: [
  # Interference
  гемолиз*, гемолизирован*, гемолизированн*, гемолизован*, гемолизованн*, гемолизн*, хилез*, хилезн*,
  хилезност*, липеми*, липемичн*, липемическ*, иктеричн*, иктеричност*, мутн*, мутност*, аутолиз*,
  сгусток, сгустк*, микросгусток, микросгустк*, нит* фибрина, фибринов* нит*, сгусток фибрина,
  сгустк* фибрина, фибринов* сгусток, фибринов* сгустк*, свернулась, свернулся, свернувшаяся,
  загрязнен*, загрязненн*, загрязнени*, контаминаци*, контаминирован*, пророст*, бактериальн* пророст*,
  разбавлен*, разведен* инфузионным раствором, примес* инфузионного раствора,
  hemolysis, haemolysis, hemolyzed, haemolyzed, hemolysed, haemolysed, lipemia, lipaemia, lipemic, lipaemic,
  chylous, icteric, icterus, turbid, turbidity, clot, clots, clotted, clotting, microclots, fibrin clot,
  fibrin clots, fibrin strands, contaminated, contamination, diluted,
  # Quantity
  недостаточн*, недостаток, недостатк*, недобор*, мало, мал* объем*, мал* количеств*, не хватило, не хватает,
  не до метки, ниже метки, выше метки, переполнен*, недозаполнен*, пуст*, нарушен* соотношени*,
  неправильн* соотношени*, неверн* соотношени*,
  insufficient, inadequate, not sufficient, not enough, qns, underfilled, under filled, overfilled,
  over filled, short draw, short sample, low volume, empty,
  # Identity
  перепутан*, не промаркирован*, немаркированн*, не маркирован*, не подписан*, без маркировки, нет маркировки,
  отсутствует маркировка, отсутстви* маркировки, маркировка отсутствует, ошибк* маркировки,
  ошибк* идентификации, неверн* маркировк*, неправильн* маркировк*, нечитаем* маркировк*,
  несоответстви* маркировки, неверно промаркирован*, неправильно промаркирован*, штрих код не читается,
  штрихкод не читается, нечитаем* штрих код*, нечитаем* штрихкод*, маркировка не соответствует направлению,
  другого пациента, другому пациенту, без направления,
  mislabeled, mislabelled, unlabeled, unlabelled, not labeled, not labelled, misidentified, mixed up, mix up,
  labeling error, labelling error, identification error, identification problem, wrong patient,
  wrong blood in tube, label mismatch, missing label, improperly labeled, incorrectly labeled,
  # Container, collection and handling
  поврежден*, поврежденн*, повреждени*, разбит*, пролит*, разлит*, вытек, вытекл*, протек, протекл*,
  негерметичн*, нарушен* герметичност*, нарушени* герметичности, нарушен* целостност*, нарушени* целостности,
  нестерильн*, высох, высохл*, разморожен*, утерян*, утрачен*, не доставлен*, не получен*, не поступил*,
  не в ту пробирку, не та пробирка, неверн* пробирк*, неправильн* пробирк*, неподходящ* пробирк*,
  несоответствующ* пробирк*, неверн* контейнер*, неправильн* контейнер*, неподходящ* контейнер*,
  неверн* тип*, неправильн* тип*, несоответстви* типа, неверн* антикоагулянт*, неправильн* антикоагулянт*,
  без антикоагулянта, неправильно взят*, неправильно собран*, взят* неправильно, собран* неправильно,
  неправильн* забор*, неправильн* взяти*, неправильн* хранени*, не отцентрифугирован*, не центрифугирован*,
  нарушен* услови*, нарушени* услови*, несоблюдени* услови*, не соблюден* услови*, нарушен* правил*,
  нарушени* правил*, нарушен* срок*, нарушени* срок*, превышен* срок*, превышен* время, истек* срок*,
  нарушен* температурн* режим*, нарушени* температурн* режим*, несоблюдени* температурн* режим*,
  нарушен* холодов* цеп*, нарушени* холодов* цеп*, нарушени* преаналитики, нарушен* преаналитик*,
  преаналитическ* ошибк*, поздн* доставк*, задержк* доставки, с опозданием, длительн* хранени*, не натощак,
  broken, damaged, leaked, leaking, spilled, spilt, dried, thawed, lost, expired, too old, not received,
  wrong tube, incorrect tube, wrong container, incorrect container, improper container, wrong specimen,
  wrong sample, incorrect specimen, incorrect sample, wrong anticoagulant, improper storage,
  improperly stored, improper collection, improperly collected, improper handling, improper temperature,
  incorrect temperature, delayed, delay, stability exceeded, exceeded stability, beyond stability, unspun,
  not centrifuged, not fasting, non fasting,
  # Verdicts
  брак*, забракован*, отбракован*, выбракован*, дефект*, непригоден, непригодн*, не пригоден, не пригодн*,
  некачественн*, неудовлетворительн*, ненадлежащ*, недостоверен, недостоверн*, не достоверен, не достоверн*,
  rejected, unsuitable, not suitable, unsatisfactory, unacceptable, compromised, suboptimal, poor quality,
  unreliable, not reliable,
]

# Advice to repeat, and the consequences of a defect.
advice: [
  пересдать, пересдайте, пересдач*, повторить, повторите, повтор, перезабор*, перебрать, сдать повторно,
  сдайте повторно, повторно сдать, взять повторно, повторно взять, собрать повторно, повторн* забор*,
  повторн* взяти*, повторн* сдач*, повторн* сбор*, повторн* анализ*, повторн* исследовани*, нов* проб*,
  нов* образец, нов* образц*, не выполнен*, не проводил*, не проводилось, не проведен*, невозможн*, отменен*,
  отклонен, отклонена, искажен*, искажени*, неточн*, неточен, некорректн*, некорректен, аннулирован*,
  может быть завышен*, могут быть завышен*, может быть занижен*, могут быть занижен*, возможно завышени*,
  возможно занижени*, влиять, повлиять, влияни*, с осторожностью, внимание,
  recollect, recollection, re collect, recollected, redraw, re draw, repeat, resubmit, resample, new specimen,
  new sample, fresh specimen, fresh sample, not performed, cannot be performed, unable to perform,
  unable to process, unable to analyze, canceled, cancelled, affected, affect, inaccurate, invalid, interfere,
  interference, may be falsely elevated, may be falsely increased, may be falsely decreased, with caution,
]

materials: [
  материал*, биоматериал*, биологическ* материал*, образец, образц*, проб*, пробирк*, вакутейнер*, контейнер*,
  кровь, крови, кровью, венозн* кров*, капиллярн* кров*, цельн* кров*, сыворотк*, плазм*, моч*, кал, кала,
  мокрот*, слюн*, ликвор*, мазок, мазк*, соскоб*,
  specimen, specimens, sample, samples, material, tube, tubes, container, blood, whole blood, serum, plasma,
  urine, stool, sputum, saliva, swab,
]

# The grades + to ++++ and 1+ to 4+ are always accepted.
degrees: [
  слаб*, легк*, небольш*, незначительн*, умеренн*, средн*, выражен*, выраженн*, слабовыраженн*, сильн*,
  значительн*, резк*, грубый, частичн*, полн*, полностью, следы, степен*, 1 степени, 2 степени, 3 степени,
  I степени, II степени, III степени,
  slight, slightly, mild, mildly, moderate, moderately, marked, markedly, gross, grossly, severe, severely,
  partial, partially, trace,
]

# Words that count only in a clause with a defect or advice.
links: [
  в, во, и, или, с, со, из, из за, для, на, при, по причине, в связи с, вследствие, ввиду, результат*,
  анализ*, исследовани*, выполнени*, выполнить, проведени*, провести, объем*, количеств*, качеств*, забор*,
  взяти*, сбор*, хранени*, транспортировк*, доставк*, годности, стабильности, антикоагулянт*, натощак,
  взят*, сдан*, собран*, заполнен*, доставлен*, поступил*, признан*, принадлежит, обнаружен*, отмечается,
  наличи*, признак*, имеется, присутствует, содержит, требуется, необходим*, нужно, нужен, нужна,
  рекомендуется, рекомендован*, рекомендуем, просьба, просим, пожалуйста, возможн*, возможен, может, могут,
  быть, интерпретировать, оценивать,
  a, the, and, or, is, was, are, be, by, in, on, of, to, for, with, due to, because of, may, please, result,
  results, test, tests, testing, analysis, interpret, quantity, volume, amount, type, collection, transit,
  transport, storage, received, submitted, submit, collect, present, noted, observed, detected, possible,
  suspected, required, requested, recommended, suggest, needed,
]

endings: [
  а, я, о, е, ы, и, у, ю, ь, й, ой, ей, ом, ем, ью, ов, ам, ям, ах, ях, ами, ями, ый, ий, ая, яя, ое, ее,
  ые, ие, ую, юю, ым, им, ых, их, ого, его, ому, ему, ыми, ими,
]
