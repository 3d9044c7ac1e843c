// Lets a request in if it has the password, or a signature of its body.
const encoder = new TextEncoder();

function isSame(first, second) {
  const [a, b] = [encoder.encode(first), encoder.encode(second)];
  return a.byteLength === b.byteLength && crypto.subtle.timingSafeEqual(a, b);
}

export default {
  async fetch(request, env) {
    const signature = request.headers.get("X-Signature");
    if (signature) {
      const key = await crypto.subtle.importKey("raw", encoder.encode(env.SECRET), { name: "HMAC", hash: "SHA-256" }, false, ["verify"]);
      const isSigned = await crypto.subtle.verify("HMAC", key, Uint8Array.fromHex(signature), await request.clone().arrayBuffer());
      return isSigned ? Response.json(await request.json()) : new Response("bad signature", { status: 403 });
    }
    const [scheme, encoded = ""] = (request.headers.get("Authorization") ?? "").split(" ");
    const [user, password = ""] = atob(encoded).split(":");
    if (scheme === "Basic" && isSame(password, env.SECRET)) return new Response(`Welcome, ${user}`, { headers: { "Cache-Control": "no-store" } });
    return new Response("Who are you?", { status: 401, headers: { "WWW-Authenticate": 'Basic realm="guard"' } });
  },
};
