// An OpenFn job that copies new slots from EMIAS to Gosuslugi. The initial state contains the URLs and headers.
import { fn, get, post } from "@openfn/language-http";

const STATUS = { FREE: "Свободно", BUSY: "Занято", CLOSED: "Закрыто" };
const formatTime = text => `${text.slice(8, 10)}.${text.slice(5, 7)}.${text.slice(0, 4)} ${text.slice(11, 16)}`;

const readPage = token =>
  get(state => state.job.source + (token ? `&pageToken=${encodeURIComponent(token)}` : ""), {
    headers: state => state.job.source_headers,
    parseAs: "json",
  });
const writeSlot = post(
  state => state.job.target,
  state => ({
    "Расписание": state.data.scheduleId,
    "Начало": formatTime(state.data.startTime),
    "Окончание": formatTime(state.data.endTime),
    "Состояние": STATUS[state.data.status],
    "Вид приёма": state.data.receptionType.code,
  }),
  { headers: state => state.job.target_headers, parseAs: "json" }
);

export default [
  // Each request starts from the initial state, because the state accumulates every response.
  fn(async state => {
    let token;
    const slots = [];
    do {
      const { data } = await readPage(token)({ ...state, references: [] });
      slots.push(...data.items);
      token = data.nextPageToken;
    } while (token);
    const write = async () => {
      while (slots.length) await writeSlot({ ...state, references: [], data: slots.pop() });
    };
    await Promise.all(Array.from({ length: state.job.in_flight }, write));
    return {};
  }),
];
