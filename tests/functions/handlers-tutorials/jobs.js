// Runs steps until they are done or out of time, and reports their events.
function pause(milliseconds, signal) {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const timer = setTimeout(resolve, milliseconds);
    signal.addEventListener("abort", () => (clearTimeout(timer), reject(signal.reason)), { once: true });
  });
}

class Job extends EventTarget {
  async run(steps, signal) {
    for (const milliseconds of steps) {
      await pause(milliseconds, signal);
      this.dispatchEvent(new Event("step"));
    }
  }
}

export default {
  async fetch(request) {
    const steps = new URL(request.url).searchParams.getAll("step").map(Number);
    const controller = new AbortController();
    const job = new Job();
    let done = 0;
    job.addEventListener("step", () => ++done === 3 && controller.abort());
    try {
      await job.run(steps, AbortSignal.any([request.signal, controller.signal, AbortSignal.timeout(1000)]));
      return Response.json({ done });
    } catch (error) {
      return Response.json({ done, stopped: error.name }, { status: 408 });
    }
  },
};
