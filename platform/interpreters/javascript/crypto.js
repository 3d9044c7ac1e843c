// Of Web Crypto: random numbers, digests and HMAC.
import { host } from "./native.js";
import { bytesOf } from "./text.js";

const HASHES = ["MD5", "SHA-1", "SHA-256", "SHA-384", "SHA-512"];
const secrets = new WeakMap();

const nameOf = (algorithm) => String(algorithm?.name ?? algorithm).toUpperCase();

function requireOneOf(supported, name) {
  if (!supported.includes(name)) throw new DOMException(`${name} is not supported, only ${supported.join(", ")}`, "NotSupportedError");
  return name;
}

const hash = (algorithm, data, key) => host.hash(HASHES.indexOf(requireOneOf(HASHES, nameOf(algorithm))), bytesOf(data), key);

function hmac(usage, algorithm, key, data) {
  requireOneOf(["HMAC"], nameOf(algorithm));
  if (!secrets.has(key)) throw new TypeError("the key must come from crypto.subtle.importKey");
  if (!key.usages.includes(usage)) throw new DOMException(`the key's usages do not include "${usage}"`, "InvalidAccessError");
  return hash(key.algorithm.hash, data, secrets.get(key));
}

export class CryptoKey {
  get [Symbol.toStringTag]() {
    return "CryptoKey";
  }
}

const subtle = {
  digest: async (algorithm, data) => hash(algorithm, data),

  async importKey(format, data, algorithm, extractable, usages) {
    const name = requireOneOf(["HMAC"], nameOf(algorithm));
    requireOneOf(["raw"], format);
    const secret = bytesOf(data).slice();
    // An unset variable would otherwise give signatures that anybody can forge.
    if (!secret.length) throw new DOMException("the key is empty", "DataError");
    const details = { name, hash: { name: requireOneOf(HASHES, nameOf(algorithm.hash)) }, length: 8 * secret.length };
    const key = Object.assign(new CryptoKey(), { type: "secret", algorithm: details, extractable, usages: [...usages] });
    secrets.set(key, secret);
    return key;
  },

  sign: async (algorithm, key, data) => hmac("sign", algorithm, key, data),

  async verify(algorithm, key, signature, data) {
    const expected = hmac("verify", algorithm, key, data);
    return expected.byteLength === bytesOf(signature).length && subtle.timingSafeEqual(expected, signature);
  },

  /** An extension of Workers. It takes the same time wherever they differ. */
  timingSafeEqual(first, second) {
    const [a, b] = [bytesOf(first), bytesOf(second)];
    if (a.length !== b.length) throw new TypeError("timingSafeEqual needs two buffers of the same length");
    return a.reduce((difference, byte, index) => difference | (byte ^ b[index]), 0) === 0;
  },
};

for (const name of ["decrypt", "deriveBits", "deriveKey", "encrypt", "exportKey", "generateKey", "unwrapKey", "wrapKey"]) {
  subtle[name] = async () => {
    throw new DOMException(`crypto.subtle.${name} is not supported, only digests and HMAC with imported keys`, "NotSupportedError");
  };
}

export const crypto = {
  subtle,

  getRandomValues(array) {
    host.fillRandomly(bytesOf(array));
    return array;
  },

  randomUUID() {
    const bytes = crypto.getRandomValues(new Uint8Array(16));
    // The version and the variant (RFC 9562, 5.4).
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
    return hex.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  },
};
