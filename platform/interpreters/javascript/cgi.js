// A Request from CGI's variables, and a Response as CGI's output.
import { Request, Response } from "./fetch.js";
import { host } from "./native.js";
import { encode, isBinary } from "./text.js";

export function readEnvironment() {
  const environment = {};
  for (const entry of host.environment()) {
    const split = entry.indexOf("=");
    environment[entry.slice(0, split)] = entry.slice(split + 1);
  }
  return environment;
}

/** The function's own `variables` are no headers, even if one is called HTTP_TIMEOUT. */
export function readRequest(variables) {
  const environment = readEnvironment();
  const body = host.input();
  const url = `http://${environment.HTTP_HOST || "localhost"}${environment.REQUEST_URI}`;
  const request = new Request(url, { method: environment.REQUEST_METHOD, body: body.byteLength ? body : null });
  for (const name in environment) {
    if (name.startsWith("HTTP_") && !(name in variables)) request.headers.set(name.slice(5).replaceAll("_", "-"), environment[name]);
  }
  return request;
}

function toResponse(result, entry) {
  if (result instanceof Response) return result;
  if (result === undefined) throw new TypeError(`the handler of ${entry} returned nothing; return a Response`);
  return typeof result === "string" || isBinary(result) ? new Response(result) : Response.json(result);
}

export function writeResponse(result, entry) {
  const { status, headers, body } = toResponse(result, entry);
  let head = `Status: ${status}\r\n`;
  // As in Workers, the runtime says how long a body is. Workers would also compress text that is labelled so; here it is sent as it is.
  const isIgnored = (name) => name === "status" || (name === "content-length" && body) || (name === "content-encoding" && body?.isText);
  for (const [name, value] of headers) if (!isIgnored(name)) head += `${name}: ${value}\r\n`;
  host.output(encode(`${head}\r\n`));
  if (body) host.output(body.bytes);
}
