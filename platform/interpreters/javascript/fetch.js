// Headers, Request and Response of the Fetch Standard. Unlike there, a body can be read more than once.
import { ReadableStream } from "web-streams-polyfill";

import { AbortSignal } from "./abort.js";
import { Blob, bytesOfBlob, decodeForm, encodeMultipart, FormData } from "./forms.js";
import { bytesBehind, readAll, streamOf } from "./streams.js";
import { bytesOf, encode, isBinary, TextDecoder } from "./text.js";

const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/;

function headerName(name) {
  if (!TOKEN.test(name)) throw new TypeError(`invalid header name ${JSON.stringify(name)}`);
  return String(name).toLowerCase();
}

function headerValue(value) {
  const text = String(value).trim();
  if (/[\0\r\n]/.test(text)) throw new TypeError("a header's value cannot contain a line break or NUL");
  return text;
}

export class Headers {
  #values = new Map();

  constructor(init) {
    if (init == null) return;
    for (const [name, value] of init[Symbol.iterator] ? init : Object.entries(init)) this.append(name, value);
  }

  append(name, value) {
    const key = headerName(name);
    this.#values.set(key, [...(this.#values.get(key) ?? []), headerValue(value)]);
  }

  set(name, value) {
    this.#values.set(headerName(name), [headerValue(value)]);
  }

  delete(name) {
    this.#values.delete(headerName(name));
  }

  get(name) {
    return this.#values.get(headerName(name))?.join(", ") ?? null;
  }

  getSetCookie() {
    return [...(this.#values.get("set-cookie") ?? [])];
  }

  has(name) {
    return this.#values.has(headerName(name));
  }

  forEach(callback, self) {
    for (const [name, value] of this) callback.call(self, value, name, this);
  }

  *entries() {
    for (const name of [...this.#values.keys()].sort()) {
      const values = this.#values.get(name) ?? [];
      if (name === "set-cookie") for (const value of values) yield [name, value];
      else if (values.length) yield [name, values.join(", ")];
    }
  }

  *keys() {
    for (const [name] of this) yield name;
  }

  *values() {
    for (const [, value] of this) yield value;
  }

  [Symbol.iterator]() {
    return this.entries();
  }
}

/** A message's body as bytes, or null. It is a promise only if a stream must be read. */
export let contentOf;

class Message {
  /** Null, bytes, or a stream that has not been read to its end. */
  #content = null;
  #stream = null;
  #wasRead = false;

  static {
    contentOf = (message) => message.#read();
  }

  /** `body` may be another message, which keeps its own. */
  constructor(body, headers) {
    this.headers = new Headers(headers);
    if (body == null) return;
    if (body instanceof FormData) body = encodeMultipart(body);
    let type;
    if (body instanceof Message) this.#content = body.#share();
    else if (body instanceof ReadableStream) this.#content = bytesBehind(body) ?? body;
    else if (body instanceof Blob) [this.#content, type] = [bytesOfBlob(body), body.type];
    else if (isBinary(body)) this.#content = bytesOf(body).slice();
    else {
      this.#content = encode(String(body));
      type = `${body instanceof URLSearchParams ? "application/x-www-form-urlencoded" : "text/plain"};charset=UTF-8`;
    }
    if (type && !this.headers.has("content-type")) this.headers.set("content-type", type);
  }

  #share() {
    if (!(this.#content instanceof ReadableStream)) return this.#content;
    const [own, other] = this.#content.tee();
    this.#content = own;
    return other;
  }

  #read() {
    this.#wasRead = true;
    if (!(this.#content instanceof ReadableStream)) return this.#content;
    return readAll(this.#content).then((bytes) => (this.#content = bytes));
  }

  /** It does not wait unless it must, so that the stack of an error still has the handler's line. */
  #convert(convert) {
    const content = this.#read() ?? new Uint8Array();
    return content instanceof Promise ? content.then(convert) : convert(content);
  }

  get body() {
    return this.#content instanceof Uint8Array ? (this.#stream ??= streamOf(this.#content)) : this.#content;
  }

  get bodyUsed() {
    // The Streams Standard has this flag, but no way to read it.
    return this.#content !== null && (this.#wasRead || (this.#stream ?? this.#content)._disturbed === true);
  }

  async bytes() {
    return this.#convert((bytes) => bytes.slice());
  }

  async arrayBuffer() {
    return this.#convert((bytes) => bytes.slice().buffer);
  }

  async blob() {
    return this.#convert((bytes) => new Blob([bytes], { type: this.headers.get("content-type") }));
  }

  async text() {
    return this.#convert((bytes) => new TextDecoder().decode(bytes));
  }

  async json() {
    return this.#convert((bytes) => JSON.parse(new TextDecoder().decode(bytes)));
  }

  async formData() {
    return this.#convert((bytes) => decodeForm(bytes, this.headers.get("content-type")));
  }
}

/** A router that reads the text of a URL must see the path that `URL` gives. Few URLs are worth the cost of parsing. */
function withoutDotSegments(url) {
  return /\/(\.|%2e)|\\/i.test(url) && URL.canParse(url) ? new URL(url).href : url;
}

export class Request extends Message {
  #signal;

  constructor(input, init) {
    const original = input instanceof Request ? input : null;
    super(init?.body ?? original, init?.headers ?? original?.headers);
    this.url = original?.url ?? withoutDotSegments(String(input));
    this.method = (init?.method ?? original?.method ?? "GET").toUpperCase();
    this.redirect = init?.redirect ?? original?.redirect ?? "follow";
    this.#signal = init?.signal ?? original?.#signal;
  }

  /** A client that leaves aborts nothing, because replicas would notice it at different times. */
  get signal() {
    return (this.#signal ??= new AbortSignal());
  }

  clone() {
    return new Request(this);
  }
}

const REDIRECTS = [301, 302, 303, 307, 308];

export class Response extends Message {
  constructor(body, init) {
    super(body, init?.headers);
    this.status = Number(init?.status ?? 200);
    this.statusText = init?.statusText ?? "";
    this.encodeBody = init?.encodeBody ?? "automatic";
    if (!Number.isInteger(this.status) || this.status < 200 || this.status > 599) {
      throw new RangeError(`the status must be from 200 to 599, not ${init.status}`);
    }
  }

  get ok() {
    return this.status < 300;
  }

  clone() {
    return new Response(this, this);
  }

  static json(value, init) {
    const text = JSON.stringify(value);
    if (text === undefined) throw new TypeError(`${typeof value} cannot be written as JSON`);
    const response = new Response(encode(text), init);
    if (!response.headers.has("content-type")) response.headers.set("content-type", "application/json");
    return response;
  }

  static redirect(location, status = 302) {
    if (!REDIRECTS.includes(Number(status))) throw new RangeError(`a redirect has the status ${REDIRECTS.join(", ")}, not ${status}`);
    return new Response(null, { status, headers: { location: new URL(location) } });
  }
}

export async function fetch() {
  throw new TypeError("a function cannot use the network, because its replicas could get different responses");
}
