import { readFileSync } from 'node:fs';
import { get as getPlainly } from 'node:http';
import { connect } from 'node:net';

export interface Readiness {
  readonly ready: boolean;
  /** The condition that the node still waits for. */
  readonly reason: string;
}

const PROBE_TIMEOUT_MS = 1000;

/**
 * Probes a node's `/readyz` endpoint, over TLS if `caFile` is set. Loading `fetch` would take longer than the
 * request, so this uses `node:http`.
 */
export async function probeReadiness(host: string, port: number, caFile?: string): Promise<Readiness> {
  const get = caFile === undefined ? getPlainly : (await import('node:https')).get;
  const ca = caFile === undefined ? {} : { ca: readFileSync(caFile) };
  return new Promise((resolve) => {
    const request = get(
      { host, port, path: '/readyz', agent: false, timeout: PROBE_TIMEOUT_MS, ...ca },
      (response) => {
        let body = '';
        response.setEncoding('utf8');
        response.on('data', (text: string) => {
          body += text;
        });
        response.on('end', () => resolve({ ready: response.statusCode === 200, reason: body.trim() }));
        response.on('error', () => resolve({ ready: false, reason: 'its listener to respond' }));
      },
    );
    request.on('timeout', () => request.destroy());
    request.on('error', () => resolve({ ready: false, reason: 'its listener to open' }));
  });
}

export function isListening(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    // Without a timeout, connecting to an unreachable host would block for a minute or two.
    const socket = connect({ host, port, timeout: PROBE_TIMEOUT_MS });
    const finish = (listening: boolean) => {
      socket.destroy();
      resolve(listening);
    };
    socket.on('connect', () => finish(true));
    socket.on('timeout', () => finish(false));
    socket.on('error', () => finish(false));
  });
}
