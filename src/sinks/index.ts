/**
 * `odradek/sinks`: writes what is in topics to other stores, each record once. `sink.ts` reads, retries and commits for all of
 * them; each folder has one kind of store (`store.ts` says what it has to bring).
 */

import { silentLogger } from '../client/cluster/rpc.ts';
import type { Odradek } from '../client/node.ts';
import { asError } from '../platform/as-error.ts';
import { measureProcess } from '../platform/metrics/process-metrics.ts';
import { PrometheusMeter } from '../platform/metrics/prometheus.ts';
import type { Logger, Meter } from '../platform/ports.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { SinkError } from './errors.ts';
import type { SinkKind } from './kind.ts';
import { kinds, type SinkConfig } from './kinds.ts';
import { serveMetrics } from './metrics-server.ts';
import { previewOf } from './preview.ts';
import { retrying } from './retrying.ts';
import { checkedSettings } from './settings.ts';
import { Sink } from './sink.ts';

export { SINK_ADVICE, SinkError, type SinkErrorCode } from './errors.ts';
export type { SinkConfig } from './kinds.ts';

export interface RunningSink {
  /** Rejects when the sink ends by itself: a store that stays away, or a record that can never be stored. */
  readonly done: Promise<void>;
  /** Stores what was read, commits, and leaves the group. */
  stop(): Promise<void>;
}

interface Options {
  readonly logger?: Logger;
  /** Counts what the sink does; one of its own by default, which `metricsPort` serves. */
  readonly meter?: Meter;
}

/** Opens the store, and writes to it until it is stopped. @throws SinkError where the config or the store will not do */
export async function sink(
  client: Odradek,
  config: SinkConfig,
  { logger = silentLogger, meter = ownMeter() }: Options = {},
): Promise<RunningSink> {
  const { kind, settings } = await parsed(config);
  const closeMetrics = await serveMetrics(meter, settings);
  const store = await retrying(
    () => kind.open(settings, logger, meter),
    settings.retryMs,
    new AbortController().signal,
    (error, waitMs) => {
      logger.warn({ error: asError(error), waitMs }, 'The store does not open: the sink tries again');
    },
  ).catch((error: unknown) => {
    closeMetrics();
    throw error;
  });
  const running = new Sink(settings, { client, store, logger, meter }, kind.acceptsPartialRows);
  const done = running.run().finally(closeMetrics);
  // Whoever waits hears of it; whoever does not must not lose the process.
  done.catch(() => {});
  return {
    done,
    stop() {
      running.stop();
      return done;
    },
  };
}

/**
 * Tells what a sink with this config would write: from where its group is to the present ends of the partitions. It stores and
 * commits nothing.
 */
export async function* preview(client: Odradek, config: SinkConfig): AsyncGenerator<string> {
  const { kind, settings } = await parsed(config);
  yield* previewOf(client, kind, settings);
}

async function parsed({ kind: name, ...keys }: SinkConfig) {
  const kind = Object.hasOwn(kinds, name) ? ((await kinds[name]()) as SinkKind) : undefined;
  if (!kind)
    throw new SinkError('INVALID_CONFIG', `kind is one of ${Object.keys(kinds).join(', ')}, not ${name}`);
  return { kind, settings: checkedSettings(kind.keys, keys) };
}

function ownMeter(): Meter {
  const meter = new PrometheusMeter(nodeClock);
  measureProcess(meter);
  return meter;
}
