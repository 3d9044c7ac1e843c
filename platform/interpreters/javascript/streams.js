// Streams of bytes and of text. The Streams Standard itself comes from web-streams-polyfill.
import { ReadableStream, TransformStream } from "web-streams-polyfill";

import { bytesOf, encode, isBinary, TextDecoder } from "./text.js";

const unread = new WeakMap();

export function streamOf(bytes) {
  const pull = (controller) => {
    unread.delete(stream);
    // A stream of bytes takes the buffer away.
    if (bytes.length) controller.enqueue(bytes.slice());
    controller.close();
    controller.byobRequest?.respond(0);
  };
  const stream = new ReadableStream({ type: "bytes", pull, cancel: () => void unread.delete(stream) });
  unread.set(stream, bytes);
  return stream;
}

/** The bytes behind an untouched stream of `streamOf`. Routers pass bodies on, and need not pay for reading them. */
export const bytesBehind = (stream) => (stream.locked ? undefined : unread.get(stream));

export function concatenate(parts) {
  const bytes = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  parts.reduce((offset, part) => (bytes.set(part, offset), offset + part.length), 0);
  return bytes;
}

export async function readAll(stream) {
  const parts = [];
  for await (const chunk of stream) {
    if (!isBinary(chunk)) throw new TypeError("the stream of a body must give bytes; TextEncoder makes them from a string");
    parts.push(bytesOf(chunk).slice());
  }
  return concatenate(parts);
}

/** `convert` gets each chunk, and at the end only `isLast`. */
class ConvertingStream {
  constructor(convert) {
    const pass = (controller, output) => void (output.length && controller.enqueue(output));
    const { readable, writable } = new TransformStream({
      transform: (chunk, controller) => pass(controller, convert({ chunk, isLast: false })),
      flush: (controller) => pass(controller, convert({ isLast: true })),
    });
    Object.assign(this, { readable, writable, encoding: "utf-8" });
  }
}

export class TextEncoderStream extends ConvertingStream {
  constructor() {
    let held = "";
    super(({ chunk, isLast }) => {
      const text = isLast ? held : held + chunk;
      // The second half of a surrogate pair may be in the next chunk.
      held = !isLast && /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : "";
      return encode(text.slice(0, text.length - held.length));
    });
  }
}

export class TextDecoderStream extends ConvertingStream {
  constructor(label, options) {
    const decoder = new TextDecoder(label, options);
    super(({ chunk, isLast }) => decoder.decode(chunk, { stream: !isLast }));
  }
}
