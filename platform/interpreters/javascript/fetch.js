// Headers, Request and Response of the Fetch Standard. A body is never a stream, so it can be read more than once.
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

/** What `body` gives in place of a stream. It can be passed on to a new message, or read with `for await`. */
class Content {
  constructor(bytes, isText = false) {
    this.bytes = bytes;
    this.isText = isText;
  }

  async *[Symbol.asyncIterator]() {
    yield this.bytes.slice();
  }

  // Routers cancel the body of a response to HEAD.
  async cancel() {}
}

class Message {
  body = null;
  bodyUsed = false;

  constructor(body, headers) {
    this.headers = new Headers(headers);
    if (body == null) return;
    if (body instanceof Content) this.body = body;
    else if (isBinary(body)) this.body = new Content(bytesOf(body).slice());
    else {
      this.body = new Content(encode(String(body)), true);
      const type = body instanceof URLSearchParams ? "application/x-www-form-urlencoded" : "text/plain";
      if (!this.headers.has("content-type")) this.headers.set("content-type", `${type};charset=UTF-8`);
    }
  }

  #read() {
    this.bodyUsed = this.body !== null;
    return this.body?.bytes ?? new Uint8Array();
  }

  async bytes() {
    return this.#read().slice();
  }

  async arrayBuffer() {
    return this.#read().slice().buffer;
  }

  async text() {
    return new TextDecoder().decode(this.#read());
  }

  // It does not wait for `text`, so that the stack of a syntax error still has the handler's line.
  async json() {
    return JSON.parse(new TextDecoder().decode(this.#read()));
  }

  async formData() {
    if (!/^application\/x-www-form-urlencoded/i.test(this.headers.get("content-type"))) {
      throw new TypeError("formData supports only application/x-www-form-urlencoded");
    }
    return new URLSearchParams(await this.text());
  }
}

export class Request extends Message {
  constructor(input, init = {}) {
    const original = input instanceof Request ? input : { url: String(input), method: "GET" };
    super(init.body ?? original.body, init.headers ?? original.headers);
    this.url = original.url;
    this.method = (init.method ?? original.method).toUpperCase();
  }

  clone() {
    return new Request(this);
  }
}

export class Response extends Message {
  constructor(body, init) {
    super(body, init?.headers);
    this.status = Number(init?.status ?? 200);
    this.statusText = init?.statusText ?? "";
    if (!Number.isInteger(this.status) || this.status < 200 || this.status > 599) {
      throw new RangeError(`the status must be from 200 to 599, not ${init.status}`);
    }
  }

  get ok() {
    return this.status < 300;
  }

  clone() {
    return new Response(this.body, this);
  }

  static json(value, init) {
    const text = JSON.stringify(value);
    if (text === undefined) throw new TypeError(`${typeof value} cannot be written as JSON`);
    const response = new Response(new Content(encode(text)), init);
    if (!response.headers.has("content-type")) response.headers.set("content-type", "application/json");
    return response;
  }

  static redirect(location, status = 302) {
    return new Response(null, { status, headers: { location } });
  }
}

export async function fetch() {
  throw new TypeError("a function cannot use the network, because its replicas could get different responses");
}
