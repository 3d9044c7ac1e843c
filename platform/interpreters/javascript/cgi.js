// A Request from CGI's variables, and a Response as CGI's output.
import { ReadableStream } from "web-streams-polyfill";

import { contentOf, Request, Response } from "./fetch.js";
import { Blob, FormData } from "./forms.js";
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
  // The gateway has no TLS, so only a proxy before it knows.
  const scheme = environment.HTTP_X_FORWARDED_PROTO?.split(",")[0].trim().toLowerCase() === "https" ? "https" : "http";
  const url = `${scheme}://${environment.HTTP_HOST || "localhost"}${environment.REQUEST_URI}`;
  const request = new Request(url, { method: environment.REQUEST_METHOD, body: body.byteLength ? body : null });
  for (const name in environment) {
    if (name.startsWith("HTTP_") && !(name in variables)) request.headers.set(name.slice(5).replaceAll("_", "-"), environment[name]);
  }
  return request;
}

function toResponse(result, entry) {
  if (result instanceof Response) return result;
  if (result === undefined) throw new TypeError(`the handler of ${entry} returned nothing; return a Response`);
  const isBody = typeof result === "string" || isBinary(result) || [Blob, FormData, ReadableStream].some((type) => result instanceof type);
  return isBody ? new Response(result) : Response.json(result);
}

/** Workers compresses a body that is labelled so, unless `encodeBody` says that it already is. Here it is sent without the label. */
const isFalseLabel = (response, value) => response.encodeBody !== "manual" && (value === "gzip" || value === "br");

export async function writeResponse(result, entry) {
  const response = toResponse(result, entry);
  const body = await contentOf(response);
  let head = `Status: ${response.status}\r\n`;
  for (const [name, value] of response.headers) {
    // As in Workers, the runtime says how long a body is.
    const isIgnored = name === "status" || (name === "content-length" && body) || (name === "content-encoding" && isFalseLabel(response, value));
    if (!isIgnored) head += `${name}: ${value}\r\n`;
  }
  host.output(encode(`${head}\r\n`));
  if (body) host.output(body);
}
