// Notes behind a single sign-on, with sessions of three seconds: node notes.mjs PORT PROVIDER_URL
import { randomBytes } from "node:crypto";
import express from "express";
import openid from "express-openid-connect";

const [port, provider] = process.argv.slice(2);
const notes = new Map();
const app = express();

app.get("/", (request, response) => response.send("Notes"));
app.use(
  openid.auth({
    issuerBaseURL: provider,
    baseURL: `http://127.0.0.1:${port}`,
    clientID: "notes",
    clientSecret: process.env.CLIENT_SECRET,
    secret: randomBytes(32).toString("hex"),
    authorizationParams: { response_type: "code", scope: "openid" },
    session: { rolling: false, rollingDuration: false, absoluteDuration: 3 },
    enableTelemetry: false,
  }),
);

const keyOf = (request) => `${request.oidc.user.sub}/${request.params.id}`;
app.get("/me", (request, response) => response.json({ name: request.oidc.user.sub }));
app.post("/notes/:id", express.text({ type: "*/*" }), (request, response) => {
  notes.set(keyOf(request), request.body);
  response.sendStatus(201);
});
app.get("/notes/:id", (request, response) => {
  const note = notes.get(keyOf(request));
  response.status(note === undefined ? 404 : 200).send(note);
});
app.listen(Number(port), "127.0.0.1");
