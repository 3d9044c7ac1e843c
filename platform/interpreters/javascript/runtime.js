// Loads a handler at deployment, and calls it. main.c runs the event loop, and calls the hooks at the end of this file.
import { host } from "./native.js";

import "core-js/modules/web.structured-clone.js";
import "core-js/modules/web.url.js";
import "core-js/modules/web.url.can-parse.js";
import "core-js/modules/web.url.parse.js";
import "core-js/modules/web.url.to-json.js";
import "core-js/modules/web.url-search-params.js";
import "core-js/modules/web.url-search-params.delete.js";
import "core-js/modules/web.url-search-params.has.js";
import "core-js/modules/web.url-search-params.size.js";
import { Event, EventTarget } from "event-target-shim";
import * as streams from "web-streams-polyfill";

import { AbortController, AbortSignal } from "./abort.js";
import { readEnvironment, readRequest, writeResponse } from "./cgi.js";
import { console, framesOf, inspect } from "./console.js";
import { crypto, CryptoKey } from "./crypto.js";
import { fetch, Headers, Request, Response } from "./fetch.js";
import { Blob, File, FormData } from "./forms.js";
import "./locale.js";
import { resolve, source } from "./modules.js";
import { TextDecoderStream, TextEncoderStream } from "./streams.js";
import { encode, TextDecoder, TextEncoder } from "./text.js";
import { clearTimeout, clearTimers, runNextTimer, setInterval, setTimeout } from "./timers.js";

const [, path, mode] = host.arguments();
const entry = path.slice("/app/".length);
const variables = readEnvironment();
const unhandledRejections = new Map();
/** How many promises must settle before the deployment or the call is done. */
let awaited = 0;
let handler;

const performance = { timeOrigin: host.now(), now: () => host.now() - performance.timeOrigin };
const queueMicrotask = (callback) => void Promise.resolve().then(() => callback()).catch(fail);

Math.random = host.random;
// The frames of this file count too, and could crowd out the handler's.
Error.stackTraceLimit = Infinity;
Object.assign(globalThis, { console, crypto, CryptoKey, fetch, Headers, Request, Response, TextDecoder, TextEncoder });
Object.assign(globalThis, { AbortController, AbortSignal, Blob, Event, EventTarget, File, FormData });
Object.assign(globalThis, streams, { TextDecoderStream, TextEncoderStream });
Object.assign(globalThis, { setTimeout, setInterval, clearTimeout, clearInterval: clearTimeout, queueMicrotask, performance });
Object.assign(globalThis, { self: globalThis, process: { env: { ...variables } } });

// Defining these names to catch their use would mislead bundles that test for them.
const ADVICE = [
  [/^(module|exports|require) is/, "A handler is an ES module: use `import` and `export default`"],
  [/^addEventListener is/, "A handler is an ES module: write `export default { fetch(request, env) { ... } }`"],
  [/^(caches|WebSocket|WebSocketPair|EventSource) is/, "A function keeps no state and no connection"],
  [/^(Buffer|HTMLRewriter|Intl|URLPattern|WebAssembly|(C|Dec)ompressionStream) is/, "Tally does not have it; bundle a package that does the work"],
];

function fail(error) {
  // QuickJS throws null if it cannot even allocate the error.
  if (error === null) host.fail("", `${entry}: out of memory, or null was thrown\n`);
  const advice = error instanceof ReferenceError && ADVICE.find(([name]) => name.test(error.message));
  if (advice) error.message += `. ${advice[1]}`;
  const [frame] = framesOf(error);
  const report = error instanceof Error ? inspect(error) : `Uncaught ${inspect(error, 1)}`;
  host.fail(`${error?.name ?? "Error"} ${frame?.trim() ?? `in ${entry}`}\n`, frame ? `${report}\n` : `${report}\n    in ${entry}\n`);
}

function waitFor(promise, onError) {
  awaited++;
  Promise.resolve(promise).then(() => awaited--, (error) => (awaited--, onError(error)));
}

function findHandler({ default: exported }) {
  const servesHttp = typeof exported?.fetch === "function";
  if (mode === "http" && servesHttp) return exported.fetch.bind(exported);
  if (typeof exported === "function") return exported;
  if (servesHttp) host.fail("", `${entry} exports \`fetch\`, which serves HTTP. Deploy it with --http.\n`);
  const example = mode === "http" ? "{ fetch(request, env) { ... } }" : "function (a, b) { ... }";
  host.fail("", `${entry} has no handler. Write \`export default ${example}\`.\n`);
}

async function load() {
  handler = findHandler(await host.import(`./${entry}`));
}

/** Tally's arithmetic knows no exponents. JavaScript writes one only below 1e-6 and from 1e21 on. */
function withoutExponent(number) {
  const [, sign, first, rest = "", exponent] = /^(-?)(\d)(?:\.(\d+))?e(.+)$/.exec(number) ?? [];
  if (exponent === undefined) return String(number);
  return sign + (exponent < 0 ? `0.${"0".repeat(-exponent - 1)}${first}${rest}` : first + rest.padEnd(Number(exponent), "0"));
}

async function callInExpression() {
  const returned = await handler(...host.arguments().slice(1));
  const result = typeof returned === "number" ? withoutExponent(returned) : returned;
  const isPlain = ["string", "bigint"].includes(typeof result);
  // Tally drops one final newline.
  host.output(encode(`${isPlain ? result : (JSON.stringify(result) ?? "null")}\n`));
}

async function callOverHttp() {
  // There is no origin to which a failed request could pass.
  const context = { waitUntil: (promise) => waitFor(promise, console.error), passThroughOnException() {} };
  await writeResponse(await handler(readRequest(variables), process.env, context), entry);
}

function idle() {
  if (awaited === 0) {
    clearTimers();
    for (const reason of unhandledRejections.values()) console.error("Unhandled rejection:", reason);
    unhandledRejections.clear();
    return true;
  }
  try {
    if (!runNextTimer()) throw unhandledRejections.values().next().value ?? new Error("it waits for a promise that nothing will settle");
  } catch (error) {
    fail(error);
  }
  return false;
}

Object.assign(host, {
  load: () => waitFor(load(), fail),
  call() {
    performance.timeOrigin = host.now();
    waitFor(mode === "http" ? callOverHttp() : callInExpression(), fail);
  },
  rejected: (promise, reason, isHandled) => void (isHandled ? unhandledRejections.delete(promise) : unhandledRejections.set(promise, reason)),
  resolve,
  source,
  idle,
});
