/** Streams the bodies of HTTP requests and responses, with backpressure. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { HttpResponse, Timers } from '../platform/ports.ts';
import type { BufferBudget } from './buffer-budget.ts';

/** A client that reads nothing for this long, while data waits for it, is disconnected. */
const STALL_TIMEOUT_MS = 60_000;
/** A streamed request that sends nothing for this long is disconnected, like an idle Kafka connection. */
const IDLE_TIMEOUT_MS = 600_000;

interface StreamParts {
  readonly timers: Timers;
  readonly budget: BufferBudget | undefined;
}

/** Sends a streamed body after its headers. Unsent bytes count against the node's buffer budget. */
export async function sendStream(
  response: ServerResponse,
  stream: NonNullable<HttpResponse['stream']>,
  { timers, budget }: StreamParts,
): Promise<void> {
  const { method, socket } = response.req;
  const write = async (text: string): Promise<void> => {
    if (response.destroyed || socket.destroyed || response.write(text)) return;
    const share = budget?.open(`${socket.remoteAddress}:${socket.remotePort}`, () => response.destroy());
    const timer = timers.set(STALL_TIMEOUT_MS, () => response.destroy());
    await new Promise<void>((resolve) => {
      const resume = () => {
        response.off('drain', resume).off('close', resume);
        resolve();
      };
      response.on('drain', resume).on('close', resume);
      share?.hold(response.writableLength);
    });
    timers.clear(timer);
    share?.close();
  };
  response.flushHeaders();
  if (method !== 'HEAD') await stream(write);
  response.end();
}

/** Yields a request body as it arrives. It ends early if the connection breaks. */
export async function* chunksOf(request: IncomingMessage, timers: Timers): AsyncGenerator<Uint8Array> {
  const watch = () => timers.set(IDLE_TIMEOUT_MS, () => request.destroy());
  let timer = watch();
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      timers.clear(timer);
      yield chunk;
      timer = watch();
    }
  } catch {
    // The handler learns of the broken connection through `onClose`.
  } finally {
    timers.clear(timer);
    request.resume();
  }
}

/** Limits the time for which the rest of a body is discarded after its response. */
export function limitDiscarding(request: IncomingMessage, timers: Timers, timeoutMs: number): void {
  const { socket } = request;
  if (request.complete || socket.destroyed) return;
  const timer = timers.set(timeoutMs, () => socket.destroy());
  const cancel = () => {
    timers.clear(timer);
    socket.off('close', cancel);
  };
  request.once('end', cancel);
  socket.once('close', cancel);
}
