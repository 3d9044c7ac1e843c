// Uses the web APIs that Tally implements itself. handlers.py compares its result with Node's.
const bytes = (...values) => new Uint8Array(values);
const list = (buffer) => [...new Uint8Array(buffer)];

async function outcome(action) {
  try {
    return await action();
  } catch (error) {
    return `throws ${error.name}`;
  }
}

function decodeByteByByte(encoded) {
  const decoder = new TextDecoder();
  return [...Array.from(encoded, (byte) => decoder.decode(bytes(byte), { stream: true })), decoder.decode()];
}

async function signatures(hash, secret) {
  const key = await crypto.subtle.importKey("raw", secret, { name: "HMAC", hash }, false, ["sign", "verify"]);
  const signature = await crypto.subtle.sign("HMAC", key, bytes(1, 2));
  const verify = (given, data) => crypto.subtle.verify("HMAC", key, given, data);
  return [list(signature), await verify(signature, bytes(1, 2)), await verify(signature, bytes(1)), await verify(bytes(), bytes(1, 2))];
}

const describe = async (message) => [message.status ?? message.method, [...message.headers], await message.text()];

const fields = (form) => Promise.all(Array.from(form, async ([name, value]) => [name, value instanceof File ? [value.name, value.type, await value.text()] : value]));
const parseForm = (body, type = "multipart/form-data; boundary=b") => new Response(body, { headers: { "content-type": type } }).formData().then(fields);
const streamOf = (...chunks) => ReadableStream.from(chunks);

function filledForm() {
  const form = new FormData();
  for (const name of ["a", "b", "a", "gone", 'q"\n']) form.append(name, "1\n2");
  form.append("blob", new Blob(["\r\n--"]));
  form.append("file", new File([bytes(65)], 'é"; x=\\.txt', { type: "Text/CSV" }));
  form.append("renamed", new File([], "old"), "new");
  form.set("a", 3);
  form.delete("gone");
  return form;
}

const cases = [
  () => fields(filledForm()),
  () => new Response(filledForm()).formData().then(fields),
  () => parseForm('--b\r\ncontent-disposition: form-data; name="a"; filename=""\r\n\r\n\r\n--b--', 'multipart/form-data; boundary="b"'),
  () => parseForm("--b--\r\n"),
  () => parseForm(""),
  () => parseForm("--b\r\n\r\nnameless\r\n--b--"),
  () => parseForm('--b\r\nContent-Disposition: form-data; name="a"\r\n\r\ncut'),
  () => parseForm("a=1", "text/plain"),
  () => parseForm("a=1&b&a=%zz+", "application/x-www-form-urlencoded"),
  () => describe(new Response(new Blob(["é", bytes(1, 65, 2).subarray(1, 2), new Blob([7])], { type: "A/B" }))),
  () => Promise.all([[1], [-2], [1, -1], [3, 1]].map((range) => new Blob(["abcd"]).slice(...range).text())),
  () => new Blob("text"),
  () => describe(new Response(streamOf(bytes(65), bytes(), bytes(66)))),
  () => new Response(streamOf("text")).text(),
  () => new Response(new ReadableStream({ pull: (controller) => controller.error(new RangeError()) })).text(),
  () => [new Response(streamOf(bytes(65))), new Response("B")].map((original) => [original.clone(), original]).flat().reduce(
    async (texts, response) => [...(await texts), response.bodyUsed, await response.text(), response.bodyUsed], []),
  async () => {
    const response = new Response("abc");
    const reader = response.body.getReader({ mode: "byob" });
    const read = () => reader.read(new Uint8Array(2)).then(({ value, done }) => [[...value], done]);
    return [response.bodyUsed, await read(), await read(), await read(), response.bodyUsed];
  },
  () => Array.fromAsync(streamOf(bytes(0xe2, 0x82), bytes(0xac, 0xe2)).pipeThrough(new TextDecoderStream())),
  () => new Response(streamOf("a\ud83d", "\ude00\ud83d").pipeThrough(new TextEncoderStream())).arrayBuffer().then(list),
  () => new Blob(["a"]).stream().pipeTo(new WritableStream(), { signal: AbortSignal.abort() }),
  () => {
    const [controller, seen] = [new AbortController(), []];
    const { signal } = new Request("http://example.com/", { signal: controller.signal });
    signal.onabort = (event) => seen.push(event.type, signal.reason);
    controller.abort("first");
    controller.abort("second");
    return seen;
  },
  () => Response.redirect("http://example.com/", 200),
  () => Response.redirect("/relative"),
  () => Response.redirect(null),
  () => (1234567.891).toLocaleString("en-US"),
  () => [...new TextEncoder().encode("aé€😀\ud800")],
  () => ["a€", "😀😀"].map((text) => new TextEncoder().encodeInto(text, new Uint8Array(5))).map(({ read, written }) => [read, written]),
  () => new TextDecoder().decode(bytes(0xef, 0xbb, 0xbf, 0x80, 65, 0xe2, 0x82, 66, 0xed, 0xa0, 0x80, 0xc0, 0xaf, 0xf4, 0x90, 0, 0xf0, 0x9f)),
  () => new TextDecoder("utf-8", { fatal: true }).decode(bytes(0xff)),
  () => decodeByteByByte(new TextEncoder().encode("aé€😀")),
  () => crypto.subtle.digest("SHA-1", new DataView(bytes(1, 2, 3, 4).buffer, 1, 2)).then(list),
  () => crypto.subtle.digest("SHA-384", bytes()).then(list),
  () => crypto.subtle.digest("SHA-256", "text"),
  () => signatures("SHA-256", new Uint8Array(200).fill(7)),
  () => signatures("SHA-1", bytes()),
  () => [...new Headers([["B", " 1 "], ["a", 2], ["b", "3"], ["Set-Cookie", "x"], ["set-cookie", "y"]])],
  () => new Headers({ a: "1\r\nb: 2" }),
  () => new Headers({ "a b": "1" }),
  () => describe(new Response("é")),
  () => describe(new Response(new URLSearchParams({ a: "b c&" }), { status: 404 })),
  () => describe(Response.json([1], { status: 201, headers: { "X-A": "1" } })),
  () => describe(Response.redirect("http://example.com/a", 307)),
  () => describe(new Response(new Response("passed on").body)),
  () => describe(new Request("http://example.com/", { method: "post", body: bytes(65) }).clone()),
  () => new Response("unread").body.cancel().then(() => "cancelled"),
  () => new Response("", { status: 99 }),
  () => new Response("{").json(),
  () => [new URL("../b?x=ü#y", "http://münchen.example:80/a/c").href, btoa("\xff"), atob("YWJj")],
  () => [0, -0, 1.0005, -0.0004, 1234567.891, 999.9996, 1e21, 1e-9, 100, NaN, -Infinity, -1234567n].map((number) => number.toLocaleString()),
  () => [new Date(2024, 2, 7, 0, 5, 9), new Date(1999, 11, 31, 12), new Date(NaN)].flatMap((date) =>
    [date.toLocaleString(), date.toLocaleDateString(), date.toLocaleTimeString()].map((text) => text.replace("\u202f", " "))),
  () => "Z|a|C|b|A|ab|a b|a-b|a_b|Ab|é|e|è|E|f|10|9|$|ß|ss|st|ø|o|p|Ärger|arm|Я|я|б||côte|coté|cote".split("|").sort((a, b) => a.localeCompare(b)),
  () => new Promise((resolve) => {
    const order = [];
    setTimeout(() => resolve(order), 30);
    setTimeout((value) => order.push(value), 1, "timer");
    clearTimeout(setTimeout(() => order.push("cleared")));
    queueMicrotask(() => order.push("microtask"));
  }),
];

export default async function () {
  const outcomes = [];
  for (const action of cases) outcomes.push(await outcome(action));
  return outcomes;
}
