/** The HTTP endpoint of a connector: its metrics, and its liveness and readiness probes. */

import { createServer } from 'node:http';
import { asError } from '../../core/platform/as-error.ts';
import { measureProcess } from '../../core/platform/metrics/process-metrics.ts';
import { PrometheusMeter } from '../../core/platform/metrics/prometheus.ts';
import type { Meter } from '../../core/platform/ports.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import type { EndpointSettings } from './config.ts';
import { SetupError } from './errors.ts';

export function ownMeter(): Meter {
  const meter = new PrometheusMeter(nodeClock);
  measureProcess(meter);
  return meter;
}

export interface Endpoint {
  /**
   * Set once the connector has started, also as a standby, and cleared when it begins to shut down. Later outages and
   * stale tables leave it set: a restart repairs neither, and a rollout must not wait for them.
   */
  isReady: boolean;
  close(): void;
}

/**
 * Serves `/metrics`, `/healthz` and `/readyz`, if the settings have a port.
 * @param health replaces `isReady`, and is the body of `/readyz`
 * @throws SetupError `INVALID_CONFIG` if the port cannot be bound
 */
export async function serveEndpoint(
  meter: Meter,
  { metricsPort, metricsHost }: EndpointSettings,
  health?: () => { readonly ok: boolean },
): Promise<Endpoint> {
  const endpoint: Endpoint = { isReady: false, close() {} };
  if (metricsPort === undefined) return endpoint;
  endpoint.close = await listen(metricsPort, metricsHost, {
    '/metrics': () => meter.scrape(),
    '/healthz': () => OK,
    '/readyz': health ? () => healthReply(health()) : () => (endpoint.isReady ? OK : NOT_READY),
  }).catch((cause: unknown) => {
    throw new SetupError('INVALID_CONFIG', `metricsPort: ${asError(cause).message}`, { cause });
  });
  return endpoint;
}

/** Serves only `/healthz`, on the loopback interface. Returns a function that stops the server. */
export const serveLiveness = (port: number): Promise<() => void> =>
  listen(port, '127.0.0.1', { '/healthz': () => OK });

interface Reply {
  readonly status?: number;
  readonly contentType?: string;
  readonly body: string;
}

const OK: Reply = { body: 'ok\n' };
const NOT_READY: Reply = { status: 503, body: 'starting or shutting down\n' };

const healthReply = (health: { readonly ok: boolean }): Reply => ({
  status: health.ok ? 200 : 503,
  contentType: 'application/json',
  body: `${JSON.stringify(health)}\n`,
});

async function listen(
  port: number,
  host: string,
  routes: Readonly<Record<`/${string}`, () => Reply | Promise<Reply>>>,
): Promise<() => void> {
  const replyTo = async (path: string | undefined): Promise<Reply> =>
    Object.entries(routes).find(([known]) => known === path)?.[1]() ?? {
      status: 404,
      body: `see ${Object.keys(routes).join(', ')}\n`,
    };
  const server = createServer(async (request, response) => {
    const reply = await replyTo(request.url?.split('?')[0]).catch(
      (error: unknown): Reply => ({ status: 500, body: `${asError(error).message}\n` }),
    );
    const { status = 200, contentType = 'text/plain; charset=utf-8', body } = reply;
    response.writeHead(status, { 'content-type': contentType }).end(body);
  });
  await new Promise<void>((resolve, reject) => server.on('error', reject).listen(port, host, resolve));
  return () => {
    server.close();
    server.closeAllConnections();
  };
}
