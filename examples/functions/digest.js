// Responds with the size and the SHA-256 of the request's body.
export default {
  async fetch(request) {
    if (request.method !== "POST") return new Response("use POST\n", { status: 405, headers: { Allow: "POST" } });
    const body = await request.arrayBuffer();
    const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", body));
    const sha256 = Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("");
    return Response.json({ bytes: body.byteLength, sha256 });
  },
};
