// UTF-8, as in the Encoding Standard.
import { host } from "./native.js";

export const encode = (text) => new Uint8Array(host.encode(text.toWellFormed()));

export const isBinary = (value) => value instanceof ArrayBuffer || ArrayBuffer.isView(value);

/** A view of the bytes of an ArrayBuffer, a typed array or a DataView. */
export function bytesOf(data) {
  if (!isBinary(data)) throw new TypeError("expected an ArrayBuffer or a typed array; TextEncoder makes one from a string");
  return data instanceof ArrayBuffer ? new Uint8Array(data) : new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
}

export class TextEncoder {
  encoding = "utf-8";

  encode(text = "") {
    return encode(String(text));
  }

  encodeInto(text, destination) {
    const bytes = encode(String(text));
    let written = Math.min(bytes.length, destination.length);
    while (written < bytes.length && isContinuation(bytes[written])) written--;
    destination.set(bytes.subarray(0, written));
    return { read: host.decode(bytes.subarray(0, written)).length, written };
  }
}

const isContinuation = (byte) => byte >> 6 === 2;

/** Where the last character starts if its bytes are incomplete, or else the length. */
function completeLength(bytes) {
  let start = bytes.length - 1;
  while (start > 0 && start > bytes.length - 3 && isContinuation(bytes[start])) start--;
  const needed = bytes[start] >= 0xf0 ? 4 : bytes[start] >= 0xe0 ? 3 : bytes[start] >= 0xc0 ? 2 : 0;
  return bytes.length - start < needed ? start : bytes.length;
}

export class TextDecoder {
  encoding = "utf-8";
  #incomplete = [];
  #hasStarted = false;

  constructor(label = "utf-8", { fatal = false, ignoreBOM = false } = {}) {
    if (!/^utf-?8$/i.test(label)) throw new RangeError(`TextDecoder supports only UTF-8, not ${label}`);
    this.fatal = fatal;
    this.ignoreBOM = ignoreBOM;
  }

  decode(data = new Uint8Array(), { stream = false } = {}) {
    const bytes = this.#incomplete.length ? new Uint8Array([...this.#incomplete, ...bytesOf(data)]) : bytesOf(data);
    const length = stream ? completeLength(bytes) : bytes.length;
    this.#incomplete = bytes.slice(length);
    const text = host.decode(bytes.subarray(0, length), this.fatal);
    if (text === null) throw new TypeError("the data is not valid UTF-8");

    const dropsMark = text[0] === "\ufeff" && !this.ignoreBOM && !this.#hasStarted;
    this.#hasStarted = stream && (this.#hasStarted || text !== "");
    return dropsMark ? text.slice(1) : text;
  }
}
