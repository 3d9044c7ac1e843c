// Short links with CORS, and a cookie that remembers the last one.
const LINKS = new Map([["docs", "https://example.com"], ["shop", "https://example.org/caf\u00e9?from=short"]]);

function withCors(response, request) {
  const copy = new Response(response.body, response);
  copy.headers.set("Access-Control-Allow-Origin", request.headers.get("Origin") ?? "*");
  copy.headers.append("Vary", "Origin");
  return copy;
}

function route(request) {
  if (request.method === "OPTIONS") return new Response(null, { status: 204, headers: { Allow: "GET, OPTIONS" } });
  const { pathname, searchParams } = new URL(request.url);
  if (searchParams.has("check")) return Response.json({ host: URL.parse(searchParams.get("check"))?.host ?? null });
  const name = pathname.split("/").pop();
  if (LINKS.has(name)) return Response.redirect(LINKS.get(name), 301);
  const last = /(?:^|; )last=([^;]*)/.exec(request.headers.get("Cookie") ?? "")?.[1];
  const headers = new Headers([["Set-Cookie", `last=${name}; HttpOnly`], ["Set-Cookie", "seen=1"]]);
  return new Response(`No link is called ${name}. Before, you tried ${last}.`, { status: 404, headers });
}

export default {
  fetch(request, env, ctx) {
    ctx.passThroughOnException();
    ctx.waitUntil(Promise.resolve().then(() => console.log("served", request.url)));
    return withCors(route(request), request);
  },
};
