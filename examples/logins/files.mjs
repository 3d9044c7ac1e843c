// Hands out presigned URLs of an S3 server, and never sees a file itself: node files.mjs PORT S3_HOST
import aws4 from "aws4";
import express from "express";

const [port, host] = process.argv.slice(2);

// aws4 takes its keys from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
function presigned(method, key) {
  const path = `/files/${encodeURIComponent(key)}?X-Amz-Expires=60`;
  return `http://${host}${aws4.sign({ host, method, path, service: "s3", signQuery: true }).path}`;
}

const app = express();
app.use((request, response, next) => {
  if (request.get("authorization") === "Bearer only-for-this-application") next();
  else response.sendStatus(401);
});
app.post("/files/:key", (request, response) => response.json({ url: presigned("PUT", request.params.key) }));
app.get("/files/:key", (request, response) => response.redirect(presigned("GET", request.params.key)));
app.listen(Number(port), "127.0.0.1");
