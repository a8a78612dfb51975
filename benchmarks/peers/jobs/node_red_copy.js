// Write the Node-RED flow that copies new slots from EMIAS to Gosuslugi.
// Usage: `node node_red_copy.js JOB.json FLOWS.json`. The flow prints "copied N" after the last response.
const fs = require("fs");
const job = JSON.parse(fs.readFileSync(process.argv[2], "utf8"));
const IN_FLIGHT = job.in_flight;
const node = (id, type, rest, ...wires) => ({ id, type, z: "tab", wires: wires.map(to => [to]), ...rest });
const request = `
const token = msg.payload?.nextPageToken;
return {
  url: ${JSON.stringify(job.source)} + (token ? "&pageToken=" + encodeURIComponent(token) : ""),
  headers: ${JSON.stringify(job.source_headers)},
};`;
// Queue the slots of a page. After the last page, start IN_FLIGHT loops that each write one slot at a time.
const collect = `
const slots = (flow.get("slots") || []).concat(msg.payload.items);
flow.set("slots", slots);
if (msg.payload.nextPageToken) return [msg, null];
flow.set("all", slots.length);
flow.set("left", slots.length);
return [null, Array.from({length: ${IN_FLIGHT}}, () => ({}))];`;
const map = `
const status = {FREE: "Свободно", BUSY: "Занято", CLOSED: "Закрыто"};
const formatTime = t => t.slice(8, 10) + "." + t.slice(5, 7) + "." + t.slice(0, 4) + " " + t.slice(11, 16);
const slot = flow.get("slots").pop();
return slot && {
  headers: ${JSON.stringify(job.target_headers)},
  payload: {
    "Расписание": slot.scheduleId, "Начало": formatTime(slot.startTime), "Окончание": formatTime(slot.endTime),
    "Состояние": status[slot.status], "Вид приёма": slot.receptionType.code,
  },
};`;
const count = `
if (msg.statusCode !== 201) node.error("rejected: " + msg.statusCode);
const left = flow.get("left") - 1;
flow.set("left", left);
if (left === 0) console.log("copied " + flow.get("all"));
return {};`;
fs.writeFileSync(process.argv[3], JSON.stringify([
  { id: "tab", type: "tab", label: "slots" },
  node("start", "inject", { props: [], once: true, onceDelay: 0.1 }, "request"),
  node("request", "function", { func: request, outputs: 1 }, "read"),
  node("read", "http request", { method: "GET", ret: "obj", url: "", persist: true }, "collect"),
  node("collect", "function", { func: collect, outputs: 2 }, "request", "map"),
  node("map", "function", { func: map, outputs: 1 }, "write"),
  node("write", "http request", { method: "POST", ret: "obj", url: job.target, persist: true }, "count"),
  node("count", "function", { func: count, outputs: 1 }, "map"),
]));
