// An OpenID provider with its built-in pages, which accept any name: node provider.mjs PORT APPLICATION_URL
import Provider from "oidc-provider";

const [port, application] = process.argv.slice(2);
const client = {
  client_id: "notes",
  client_secret: process.env.CLIENT_SECRET,
  redirect_uris: [`${application}/callback`],
};
new Provider(`http://127.0.0.1:${port}`, { clients: [client] }).listen(Number(port), "127.0.0.1");
