// Applies the engine's own functions to generated inputs. handlers.py compares the results for each topic with Node's.
let state = 1;
/** A whole number below `limit`, from a linear congruential generator. */
const below = (limit) => ((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) >>> 8) % limit;
const pick = (choices) => choices[below(choices.length)];
const joined = (choices, most) => Array.from({ length: below(most + 1) }, () => pick(choices)).join("");
const two = (limit, from = 0) => String(from + below(limit)).padStart(2, "0");
const big = () => pick([1n, -1n]) * BigInt(`0x0${joined(["0", "7f", "80", "ff", "ffffffff", "80000000", "a3"], 6)}`);

const topics = {
  bigint() {
    const [bits, a, b] = [pick([0, 1, 8, 31, 32, 33, 53, 63, 64, 65, 96, 128]), big(), big()];
    return [bits, a, b, BigInt.asUintN(bits, a), BigInt.asIntN(bits, a), a * b, a ^ b, a >> BigInt(bits), b && a % b, Number(a)].map(String);
  },
  dates() {
    const time = `${two(24)}:${two(60)}${pick(["", `:${two(60)}`, `:${two(60)}.${100 + below(900)}`])}`;
    const offset = pick(["", "Z", `${pick("+-")}${two(13)}:${pick(["00", "30"])}`, `${pick("+-")}${two(13)}00`]);
    const text = `${1970 + below(90)}-${two(12, 1)}-${two(28, 1)}${pick("T ")}${time}${offset}`;
    return [text, new Date(text).toJSON()];
  },
  urls() {
    const query = joined(["a", "=", "&", "+", "%", "%25", "%34", "%31", "%C3%BC", "%E9", "%zz"], 8);
    const url = new URL(`http://example.com/${joined(["a", "/", "..", "%2e", " ", "\u00fc"], 5)}?${query}`);
    return [url.href, [...url.searchParams], String(url.searchParams)];
  },
  json() {
    const number = `${pick(["", "-"])}${1 + below(999)}${joined([..."0123456789"], 18)}${pick(["", ".5", "e-7", "e21"])}`;
    const text = `[${number}, "${joined(["a", "\\u00e9", "\\ud83d", "\\ude00", "\\n", "\\/", "\\u0000"], 4)}"]`;
    return [text, JSON.stringify(JSON.parse(text))];
  },
  patterns() {
    const pattern = new RegExp(joined(["a+", "b*?", "(a|b)", "\\d{2}", "[^a]", "\\b", "(?=1)", "(?<!a)", "."], 4), pick(["g", "gi", "gu"]));
    const text = joined([..."abAB12 "], 10);
    return [String(pattern), text, text.replace(pattern, "<$&>")];
  },
};

export default (topic) => Array.from({ length: 100 }, topics[topic]);
