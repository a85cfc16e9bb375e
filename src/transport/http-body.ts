import type { IncomingMessage } from 'node:http';
import type { HttpRequest, Timers } from '../platform/ports.ts';
import type { BufferBudget } from './buffer-budget.ts';

/** The time that a caller has to send the body of a request. */
export const BODY_TIMEOUT_MS = 10_000;

/**
 * Reads a request body, or resolves with an HTTP error status. After an error the rest of the body is read
 * and discarded, since a client that is blocked on sending would never read the response.
 */
export function readBody(
  request: IncomingMessage,
  bytesMax: number,
  { timers, budget }: { readonly timers: Timers; readonly budget: BufferBudget | undefined },
): ReturnType<HttpRequest['readBody']> {
  return new Promise((resolve) => {
    const parts: Uint8Array[] = [];
    let bytes = 0;
    let isOver = false;
    const { remoteAddress, remotePort } = request.socket;
    const share = budget?.open(`${remoteAddress}:${remotePort}`, () => request.destroy());
    const finish = (outcome: Uint8Array | 408 | 413) => {
      isOver = true;
      timers.clear(timer);
      share?.close();
      parts.length = 0;
      resolve(outcome);
    };
    const timer = timers.set(BODY_TIMEOUT_MS, () => finish(408));
    request.on('data', (part: Uint8Array) => {
      if (isOver) return;
      bytes += part.length;
      parts.push(part);
      if (bytes > bytesMax) finish(413);
      else share?.hold(bytes);
    });
    request.on('end', () => finish(Buffer.concat(parts)));
    request.on('error', () => finish(408));
    request.on('close', () => finish(408));
    if (Number(request.headers['content-length']) > bytesMax) finish(413);
  });
}
