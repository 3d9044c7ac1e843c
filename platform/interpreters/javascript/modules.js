// Finds and reads the handler's modules. A module's name is its path below /app.
import { host } from "./native.js";

function read(name) {
  const bytes = host.readFile(`/app/${name}`);
  if (!bytes) return null;
  const text = host.decode(new Uint8Array(bytes), true);
  if (text === null) throw new SyntaxError(`${name} is not saved as UTF-8`);
  return text.replace(/^\ufeff/, "");
}

/** QuickJS does not say where an import is, so this looks for its specifier. */
function placeOf(importer, specifier) {
  const quoted = [`"${specifier}"`, `'${specifier}'`];
  const lines = read(importer)?.split("\n") ?? [];
  const index = lines.findIndex((line) => /\b(import|from)\b/.test(line) && quoted.some((text) => line.includes(text)));
  return index < 0 ? importer : `${importer}:${index + 1}`;
}

function notFound(importer, specifier, advice) {
  const error = new ReferenceError(`cannot find the module "${specifier}". ${advice}`);
  error.stack = `    at ${placeOf(importer, specifier)}\n`;
  return error;
}

export function resolve(importer, specifier) {
  if (specifier.startsWith("node:")) {
    const advice = "Use the global `crypto` for hashes and random numbers, and `Uint8Array.fromBase64` or `toHex` in place of a Buffer.";
    throw notFound(importer, specifier, `Node's modules are not available. ${advice}`);
  }
  if (specifier.startsWith("cloudflare:")) {
    throw notFound(importer, specifier, "Cloudflare's modules are not available. Write `export default { fetch(request, env) { ... } }`.");
  }
  if (!/^\.\.?\//.test(specifier)) {
    const advice = "Only the named file or directory is deployed, and neither packages nor Node's modules are looked up. Bundle a package";
    throw notFound(importer, specifier, `${advice}: npx esbuild ${importer} --bundle --format=esm --outfile=bundle.js`);
  }

  const parts = importer.split("/").slice(0, -1);
  for (const part of specifier.split("/")) {
    if (part === ".." && parts.length) parts.pop();
    else if (part !== "." && part !== "") parts.push(part);
  }
  const name = parts.join("/");
  if (host.readFile(`/app/${name}`)) return name;
  const advice = "Only the named file is deployed, unless you deploy a directory with a handler.js. Give a file's name with its extension.";
  throw notFound(importer, specifier, advice);
}

export function source(name) {
  const text = read(name);
  if (!name.endsWith(".json")) return text;
  // This reports a syntax error with the file's name and line.
  host.parseJson(text, name);
  return `export default JSON.parse(${JSON.stringify(text)});`;
}
