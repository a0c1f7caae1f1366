// A browser opens only six connections to one origin. A page's reads share three, which leaves the others to its
// watch, to writes and to the poll of the cluster. A call's time limit begins when it leaves this queue.

const MAX_RUNNING = 3;

let running = 0;
const waiting: (() => void)[] = [];

/** Runs `request` when it is its turn. If that has been aborted meanwhile, it fails at once and makes way. */
export async function queued<T>(request: () => Promise<T>): Promise<T> {
  if (running < MAX_RUNNING) running++;
  else await new Promise<void>((resolve) => waiting.push(resolve));
  try {
    return await request();
  } finally {
    const next = waiting.shift();
    if (next) next();
    else running--;
  }
}
