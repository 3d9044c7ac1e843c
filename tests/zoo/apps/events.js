// An endless stream of events over HTTP/2. On SIGTERM it ends its streams as if they were complete.
const open = new Set();
require("node:http2")
  .createServer((request, response) => {
    if (request.url !== "/feed") return response.end();
    response.writeHead(200, { "content-type": "text/event-stream" });
    open.add(response);
    response.on("close", () => open.delete(response));
  })
  .listen(Number(process.argv[2]), "127.0.0.1");

const timer = setInterval(() => open.forEach((response) => response.write("data: tick\n\n")), 100);
process.on("SIGTERM", () => {
  clearInterval(timer);
  open.forEach((response) => response.end());
  setTimeout(process.exit, 200);
});
