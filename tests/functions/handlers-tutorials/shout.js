// Streams a request back in capitals, or counts down in server-sent events.
async function countDown(writable, from) {
  const writer = writable.getWriter();
  for (let number = from; number > 0; number--) {
    await writer.write(new TextEncoder().encode(`data: ${number}\n\n`));
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  await writer.close();
}

export default {
  async fetch(request, env, ctx) {
    if (request.body) {
      const capitals = new TransformStream({ transform: (text, controller) => controller.enqueue(text.toUpperCase()) });
      return new Response(request.body.pipeThrough(new TextDecoderStream()).pipeThrough(capitals).pipeThrough(new TextEncoderStream()));
    }
    const { readable, writable } = new TransformStream();
    ctx.waitUntil(countDown(writable, 3));
    return new Response(readable, { headers: { "Content-Type": "text/event-stream" } });
  },
};
