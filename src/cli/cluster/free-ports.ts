import { createServer } from 'node:net';
import { KAFKA_PORT_OFFSET } from './ports.ts';

/** The last port that `fetch` and browsers block (the Fetch standard's "bad ports"). */
const LOWEST = 10_080;
/** Base ports are chosen below the ephemeral range that operating systems use for outgoing connections. */
const HIGHEST = 30_000;
const ATTEMPTS_MAX = 100;

/** Finds a base port for which the WebSocket and Kafka ports of `count` nodes are all free. */
export async function freeBasePort(count: number): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const base = LOWEST + Math.floor(Math.random() * (HIGHEST - LOWEST - count));
    const offsets = Array.from({ length: count }, (_, index) => 1 + index);
    const ports = offsets.flatMap((offset) => [base + offset, base + KAFKA_PORT_OFFSET + offset]);
    const free = await Promise.all(ports.map(isFree));
    if (free.every(Boolean)) return base;
  }
  throw new Error(`no ${count} consecutive free ports between ${LOWEST} and ${HIGHEST}`);
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.on('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
