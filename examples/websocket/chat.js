// A Socket.IO chat: `chat.js PORT`. It acknowledges each message, and passes it to the other clients.
// With DEFECT=drop or DEFECT=reorder, it does that to every fifth message once it has been restarted.
const fs = require("node:fs");
const { Server } = require("socket.io");

const { DEFECT, MARKER } = process.env;
const defect = fs.existsSync(MARKER) ? DEFECT : "";
fs.writeFileSync(MARKER, "");

const server = require("node:http").createServer((_, response) => response.end());
let count = 0;
new Server(server, { pingInterval: 1000, pingTimeout: 2000 }).on("connection", (socket) => {
  socket.on("say", (message, acknowledge) => {
    const pass = () => socket.broadcast.emit("said", message);
    const isFifth = ++count % 5 === 0;
    if (isFifth && defect === "reorder") setTimeout(pass, 300);
    else if (!isFifth || defect !== "drop") pass();
    acknowledge(message.id);
  });
});
server.listen(process.argv[2], "127.0.0.1");
