// Describes the body of a request, whatever its type.
async function describe(request) {
  const type = request.headers.get("content-type") ?? "";
  if (type.includes("json")) return await request.json();
  if (type.includes("form")) {
    const fields = [];
    for (const [name, value] of await request.formData()) {
      fields.push([name, value instanceof File ? { file: value.name, type: value.type, size: value.size, text: await value.text() } : value]);
    }
    return fields;
  }
  const blob = await request.blob();
  return { size: blob.size, start: await blob.slice(0, 3).text() };
}

export default {
  async fetch(request) {
    if (request.method !== "POST") return new Response("<form method=post></form>", { headers: { "content-type": "text/html" } });
    try {
      return Response.json(await describe(request));
    } catch (error) {
      return Response.json({ error: error.name }, { status: 400 });
    }
  },
};
