// The load of socket_load.py, for k6: each user sends a message on its WebSocket, and waits for the echo.
import { Counter } from "k6/metrics";
import { WebSocket } from "k6/experimental/websockets";

const { URL: url, USERS: users, SECONDS: seconds, THINK: think, PER_VU: perVu } = __ENV;
export const options = { scenarios: { echo: { executor: "per-vu-iterations", vus: users / perVu, maxDuration: `${2 * seconds}s` } } };
const [echoes, wrong] = [new Counter("echoes"), new Counter("wrong")];

function talk(name, end) {
  const socket = new WebSocket(`${url}/echo`);
  let [count, id] = [0, ""];
  const send = () => (Date.now() < end ? socket.send(`{"id":"${(id = `${name}-${count++}`)}"}`) : socket.close());
  socket.onopen = send;
  socket.onerror = () => wrong.add(1);
  socket.onmessage = ({ data }) => {
    (JSON.parse(data).id === id ? echoes : wrong).add(1);
    if (think > 0) setTimeout(send, 1000 * think);
    else send();
  };
}

// One of k6's users can hold many connections, which saves most of its memory.
export default function () {
  const end = Date.now() + 1000 * seconds;
  for (let index = 0; index < perVu; index++) setTimeout(() => talk(`${__VU}-${index}`, end), Math.random() * 1000 * think);
}

export function handleSummary({ metrics }) {
  return { stdout: JSON.stringify({ echoes: metrics.echoes.values.count, wrong: metrics.wrong?.values.count ?? 0 }) };
}
