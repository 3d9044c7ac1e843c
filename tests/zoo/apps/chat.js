// A WebSocket server on `ws`: `chat.js PORT [CERTIFICATE KEY]`. `/echo` answers a message with itself, and `/chat` passes it to the others.
// After a restart, it does to every fifth message what DEFECT says: `drop` or `reorder`.
const fs = require("node:fs");
const { WebSocketServer } = require("ws");

const [port, certificate, key] = process.argv.slice(2);
const { DEFECT, MARKER } = process.env;
const defect = MARKER && fs.existsSync(MARKER) ? DEFECT : "";
if (MARKER) fs.writeFileSync(MARKER, "");

const respond = (_, response) => response.end();
const server = certificate
  ? require("node:https").createServer({ cert: fs.readFileSync(certificate), key: fs.readFileSync(key) }, respond)
  : require("node:http").createServer(respond);
const sockets = new WebSocketServer({ server });
let count = 0;

sockets.on("connection", (socket, request) => {
  socket.on("error", () => {});
  socket.on("message", (data, binary) => {
    if (request.url === "/echo") return socket.send(data, { binary });
    const pass = () => sockets.clients.forEach((other) => other !== socket && other.send(data, { binary }));
    const isFifth = ++count % 5 === 0;
    if (isFifth && defect === "reorder") setTimeout(pass, 300);
    else if (!isFifth || defect !== "drop") pass();
  });
});
server.listen({ port, host: process.env.HOST ?? "127.0.0.1", backlog: 4096 });
