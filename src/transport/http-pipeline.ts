import type { Socket } from 'node:net';

/** Requests that one connection may send ahead of their responses. Real clients hardly pipeline at all. */
const PIPELINED_REQUESTS_MAX = 100;

interface Pipeline {
  /** Resolves when the last queued request has been served, with whether the connection stays open. */
  last: Promise<boolean>;
  length: number;
}

/**
 * Serves the requests of each HTTP connection one at a time, and none after a response that closes it. Node.js
 * starts pipelined requests together, so one connection could have any number of passwords checked at once.
 */
export class HttpPipelines {
  readonly #pipelines = new WeakMap<Socket, Pipeline>();

  /** `serve` never rejects, and resolves to whether the connection stays open. */
  add(socket: Socket, serve: () => Promise<boolean>): void {
    const pipeline = this.#pipelines.get(socket) ?? { last: Promise.resolve(true), length: 0 };
    this.#pipelines.set(socket, pipeline);
    if (++pipeline.length > PIPELINED_REQUESTS_MAX) {
      socket.destroy();
      return;
    }
    pipeline.last = pipeline.last.then(async (isOpen) => {
      const staysOpen = isOpen && !socket.destroyed && (await serve());
      pipeline.length--;
      return staysOpen;
    });
  }
}
