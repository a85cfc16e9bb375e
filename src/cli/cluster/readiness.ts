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

export async function isListening(host: string, port: number): Promise<boolean> {
  return (await probePort(host, port)) === 'running';
}

/** Only a refused connection shows that nothing listens. After a timeout or any other error, the port is `silent`. */
export function probePort(host: string, port: number): Promise<'running' | 'stopped' | 'silent'> {
  return new Promise((resolve) => {
    // Without a timeout, connecting to an unreachable host would block for a minute or two.
    const socket = connect({ host, port, timeout: PROBE_TIMEOUT_MS });
    const finish = (state: 'running' | 'stopped' | 'silent') => {
      socket.destroy();
      resolve(state);
    };
    socket.on('connect', () => finish('running'));
    socket.on('timeout', () => finish('silent'));
    socket.on('error', ({ code }: NodeJS.ErrnoException) =>
      finish(code === 'ECONNREFUSED' ? 'stopped' : 'silent'),
    );
  });
}
