/** Keeps the real world out of a simulation, because a run that depends on it does not replay. */

/** The simulator's own event loop, and the standard streams. */
const HARMLESS: ReadonlySet<string> = new Set(['Immediate', 'PipeWrap', 'TTYWrap']);
const ADVICE = 'use the simulated platform, or load the module before the run (chaos/cluster/run.ts)';

const pendingResources = (): string[] =>
  process.getActiveResourcesInfo().filter((type) => !HARMLESS.has(type));

/**
 * Detects real I/O and real timers. The simulator runs in the check phase of Node.js's event loop, and their callbacks
 * run in the other phases, so it is enough to look when the simulator yields and resumes. `async_hooks` would slow down
 * every promise.
 */
export class RealWorldGuard {
  readonly #earlier = pendingResources();
  readonly #pending: string[] = [];
  readonly #state: () => string;
  #stateAtYield: string | undefined;

  /** `state` must change whenever something happens in the simulation. */
  constructor(state: () => string) {
    this.#state = state;
  }

  onYield(): void {
    this.#stateAtYield = this.#state();
    const pending = pendingResources();
    for (const type of this.#earlier) if (pending.includes(type)) pending.splice(pending.indexOf(type), 1);
    this.#pending.push(...pending);
  }

  /** @throws Error if the real world was involved since the last call. */
  onResume(): void {
    if (this.#stateAtYield === undefined) return;
    if (this.#pending.length > 0)
      throw new Error(`real I/O or a real timer is pending (${this.#pending.join(', ')}); ${ADVICE}`);
    // Node.js does not list unreferenced timers, or the work of crypto, zlib and WebAssembly on other threads.
    if (this.#stateAtYield !== this.#state())
      throw new Error(`a real callback has changed the simulation; ${ADVICE}`);
    this.#stateAtYield = undefined;
  }
}

/**
 * Gives a fixed stack to each error whose stack is read during `run`. A worker sends stacks to the cluster, and a real
 * one depends on the checkout's path, which would change the size and timing of the message. V8 formats a stack when it
 * is first read, so the error that ends a run keeps its real one.
 */
export async function withFixedStacks<T>(run: () => Promise<T>): Promise<T> {
  const { prepareStackTrace } = Error;
  Error.prepareStackTrace = ({ name, message }) => `${name}: ${message}\n    at handler (worker.js:1:1)`;
  try {
    return await run();
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
  }
}
