// Blob, File and FormData, and their encoding as multipart/form-data (RFC 7578).
import { crypto } from "./crypto.js";
import { host } from "./native.js";
import { concatenate, streamOf } from "./streams.js";
import { bytesOf, encode, isBinary, TextDecoder } from "./text.js";

export let bytesOfBlob;

export class Blob {
  #bytes;
  #type;

  static {
    bytesOfBlob = (blob) => blob.#bytes;
  }

  constructor(parts = [], options) {
    if (typeof parts !== "object" || !parts?.[Symbol.iterator]) throw new TypeError("the parts of a Blob must be in an array");
    this.#bytes = concatenate(Array.from(parts, (part) => (part instanceof Blob ? part.#bytes : isBinary(part) ? bytesOf(part) : encode(String(part)))));
    const type = String(options?.type ?? "");
    this.#type = /^[ -~]*$/.test(type) ? type.toLowerCase() : "";
  }

  get size() {
    return this.#bytes.length;
  }

  get type() {
    return this.#type;
  }

  get [Symbol.toStringTag]() {
    return "Blob";
  }

  slice(start, end, type) {
    return new Blob([this.#bytes.subarray(start, end)], { type });
  }

  stream() {
    return streamOf(this.#bytes);
  }

  async bytes() {
    return this.#bytes.slice();
  }

  async arrayBuffer() {
    return this.#bytes.slice().buffer;
  }

  async text() {
    return new TextDecoder().decode(this.#bytes);
  }
}

export class File extends Blob {
  #name;
  #lastModified;

  constructor(parts, name, options) {
    if (name === undefined) throw new TypeError("a File needs a name");
    super(parts, options);
    this.#name = String(name);
    this.#lastModified = Number(options?.lastModified ?? Date.now());
  }

  get name() {
    return this.#name;
  }

  get lastModified() {
    return this.#lastModified;
  }

  get [Symbol.toStringTag]() {
    return "File";
  }
}

function entryOf(name, value, filename) {
  if (!(value instanceof Blob)) return [String(name), String(value)];
  return [String(name), value instanceof File && filename === undefined ? value : new File([value], filename ?? "blob", value)];
}

export class FormData {
  #entries = [];

  append(name, value, filename) {
    this.#entries.push(entryOf(name, value, filename));
  }

  set(name, value, filename) {
    const first = this.#entries.findIndex(([key]) => key === String(name));
    this.delete(name);
    this.#entries.splice(first < 0 ? Infinity : first, 0, entryOf(name, value, filename));
  }

  delete(name) {
    this.#entries = this.#entries.filter(([key]) => key !== String(name));
  }

  get(name) {
    return this.getAll(name)[0] ?? null;
  }

  getAll(name) {
    return this.#entries.filter(([key]) => key === String(name)).map(([, value]) => value);
  }

  has(name) {
    return this.get(name) !== null;
  }

  forEach(callback, self) {
    for (const [name, value] of this) callback.call(self, value, name, this);
  }

  *entries() {
    for (let index = 0; index < this.#entries.length; index++) yield [...this.#entries[index]];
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

  get [Symbol.toStringTag]() {
    return "FormData";
  }
}

const withCrLf = (text) => text.replace(/\r\n?|\n/g, "\r\n");
const quote = (text) => `"${text.replace(/["\r\n]/g, encodeURIComponent)}"`;

export function encodeMultipart(form) {
  const boundary = crypto.randomUUID();
  const parts = [...form].flatMap(([name, value]) => {
    const head = `--${boundary}\r\nContent-Disposition: form-data; name=${quote(withCrLf(name))}`;
    if (typeof value === "string") return `${head}\r\n\r\n${withCrLf(value)}\r\n`;
    return [`${head}; filename=${quote(value.name)}\r\nContent-Type: ${value.type || "application/octet-stream"}\r\n\r\n`, value, "\r\n"];
  });
  return new Blob([...parts, `--${boundary}--\r\n`], { type: `multipart/form-data; boundary=${boundary}` });
}

/** The parameters of a header, such as the name in `form-data; name="a"`. */
function parametersOf(header) {
  const matches = header.matchAll(/;\s*([^\s=;]+)\s*=\s*(?:"((?:\\"(?!\s*(?:;|$))|[^"])*)"|([^\s;]*))/g);
  return new Map(Array.from(matches, ([, name, quoted, plain]) => [name.toLowerCase(), quoted?.replaceAll('\\"', '"') ?? plain]));
}

const unquote = (text) => text.replace(/%(22|0D|0A)/gi, decodeURIComponent);

function malformed(problem) {
  throw new TypeError(`the multipart form is malformed: ${problem}`);
}

function appendPart(form, part) {
  const split = host.find(part, encode("\r\n\r\n"), 0);
  if (split < 0) malformed("the headers of a part do not end");
  const head = host.decode(part.subarray(0, split));
  const content = part.subarray(split + 4);
  const parameters = parametersOf(/^content-disposition:(.*)/im.exec(head)?.[1] ?? "");
  const name = unquote(parameters.get("name") ?? malformed("a part has no name"));
  if (!parameters.has("filename")) return form.append(name, host.decode(content));
  const type = /^content-type:(.*)/im.exec(head)?.[1].trim() ?? "text/plain";
  form.append(name, new File([content], unquote(parameters.get("filename")), { type }));
}

function decodeMultipart(form, body, boundary) {
  const delimiter = encode(`\r\n--${boundary}`);
  // The first delimiter needs no line before it.
  const bytes = concatenate([encode("\r\n"), body]);
  let start = host.find(bytes, delimiter, 0);
  if (start < 0) malformed("its boundary does not occur");
  while (host.decode(bytes.subarray((start += delimiter.length), start + 2)) !== "--") {
    const end = host.find(bytes, delimiter, start);
    if (end < 0) malformed("its last boundary is missing");
    appendPart(form, bytes.subarray(start, end));
    start = end;
  }
}

export function decodeForm(bytes, type) {
  const form = new FormData();
  if (/^multipart\/form-data/i.test(type)) {
    decodeMultipart(form, bytes, parametersOf(type).get("boundary") || malformed("its Content-Type has no boundary"));
  } else if (/^application\/x-www-form-urlencoded/i.test(type)) {
    // URLSearchParams would drop a question mark at the start.
    for (const [name, value] of new URLSearchParams(`&${host.decode(bytes)}`)) form.append(name, value);
  } else {
    throw new TypeError(`a form has the Content-Type multipart/form-data or application/x-www-form-urlencoded, not ${type}`);
  }
  return form;
}
