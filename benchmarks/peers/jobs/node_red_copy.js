// Write the Node-RED flow that copies new slots from EMIAS to Gosuslugi.
// Usage: `node node_red_copy.js JOB.json FLOWS.json`. The flow prints "copied N" after the last response.
const fs = require("fs");
const job = JSON.parse(fs.readFileSync(process.argv[2], "utf8"));
const flow = (id, type, rest, ...wires) => ({ id, type, z: "tab", wires: wires.map(to => [to]), ...rest });
const authorize = `msg.headers = ${JSON.stringify(job.source_headers)}; return msg;`;
const map = `
const status = {FREE: "Свободно", BUSY: "Занято", CLOSED: "Закрыто"};
const formatTime = t => t.slice(8, 10) + "." + t.slice(5, 7) + "." + t.slice(0, 4) + " " + t.slice(11, 16);
const slots = msg.payload.items;
flow.set("left", slots.length);
flow.set("all", slots.length);
return [slots.map(slot => ({
  headers: ${JSON.stringify(job.target_headers)},
  payload: {
    "Расписание": slot.scheduleId, "Начало": formatTime(slot.startTime), "Окончание": formatTime(slot.endTime),
    "Состояние": status[slot.status], "Вид приёма": slot.receptionType.code,
  },
}))];`;
const count = `
if (msg.statusCode >= 300) { node.error("refused: " + msg.statusCode); return null; }
const left = flow.get("left") - 1;
flow.set("left", left);
if (left === 0) console.log("copied " + flow.get("all"));
return null;`;
fs.writeFileSync(process.argv[3], JSON.stringify([
  { id: "tab", type: "tab", label: "slots" },
  flow("begin", "inject", { props: [], once: true, onceDelay: 0.1 }, "ask"),
  flow("ask", "function", { func: authorize, outputs: 1 }, "read"),
  flow("read", "http request", { method: "GET", ret: "obj", url: job.source }, "map"),
  flow("map", "function", { func: map, outputs: 1 }, "write"),
  flow("write", "http request", { method: "POST", ret: "obj", url: job.target }, "count"),
  flow("count", "function", { func: count, outputs: 1 }),
]));
