import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const CONNECTIONS = 32;

interface Load {
  readonly port: number;
  readonly perSecond: number;
  readonly seconds: number;
  /** The path of the nth request. */
  readonly path: (n: number) => string;
}

/**
 * Sends GET requests at a fixed rate and returns their sorted latencies in milliseconds. It uses raw sockets,
 * because the HTTP client of Node.js would use as much CPU as the server.
 */
export async function requestsAtPace({ port, perSecond, seconds, path }: Load): Promise<Float64Array> {
  const took = new Float64Array(perSecond * seconds);
  const callers: Caller[] = [];
  const open = async () => {
    const caller = await Caller.to(port);
    callers.push(caller);
    return caller;
  };
  const idle = await Promise.all(Array.from({ length: CONNECTIONS }, open));
  const beganMs = performance.now();
  const pending: Promise<void>[] = [];
  const ask = async (n: number) => {
    const atMs = performance.now();
    let caller = idle.pop() ?? (await open());
    while (!(await caller.send(`GET ${path(n)} HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n`))) caller = await open();
    took[n] = performance.now() - atMs;
    idle.push(caller);
  };
  while (pending.length < took.length) {
    const due = ((performance.now() - beganMs) / 1000) * perSecond;
    while (pending.length < Math.min(due, took.length)) pending.push(ask(pending.length));
    await sleep(1);
  }
  await Promise.all(pending);
  for (const caller of callers) caller.close();
  return took.sort();
}

/** A keep-alive connection with one request in flight at a time. */
export class Caller {
  readonly #socket: Socket;
  #response = '';
  #done: { resolve: (hasResponse: boolean) => void; reject: (error: Error) => void } | undefined;

  private constructor(socket: Socket) {
    this.#socket = socket.setEncoding('latin1').setNoDelay(true);
    socket.on('data', (text: string) => this.#take(text));
    socket.on('error', () => {}).on('close', () => this.#done?.resolve(false));
  }

  static to(port: number): Promise<Caller> {
    return new Promise((resolve, reject) => {
      const socket = connect(port, '127.0.0.1', () => resolve(new Caller(socket))).on('error', reject);
    });
  }

  /** Resolves with false if the server had closed the connection, as it does when it was idle for long. */
  send(request: string): Promise<boolean> {
    if (this.#socket.destroyed) return Promise.resolve(false);
    this.#response = '';
    this.#socket.write(request);
    return new Promise((resolve, reject) => {
      this.#done = { resolve, reject };
    });
  }

  close(): void {
    this.#done = undefined;
    this.#socket.destroy();
  }

  #take(text: string): void {
    this.#response += text;
    const end = this.#response.indexOf('\r\n\r\n');
    if (end < 0) return;
    const length = Number(/content-length: (\d+)/i.exec(this.#response)?.[1]);
    if (this.#response.length < end + 4 + length) return;
    if (/^HTTP\/1.1 (200|408)/.test(this.#response))
      this.#done?.resolve(this.#response.startsWith('HTTP/1.1 200'));
    else this.#done?.reject(new Error(this.#response));
  }
}
