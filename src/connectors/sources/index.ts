/**
 * Copies the changes of PostgreSQL tables and the messages of an outbox to topics and queues, exactly once.
 * @packageDocumentation
 */

import type { Odradek } from '../../client/node.ts';
import { bounded, type CallOptions, onAbort } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import { ownMeter, serveEndpoint } from '../runtime/endpoint.ts';
import { logFailure } from '../runtime/errors.ts';
import type { SourceConfig } from './config.ts';
import { SourceError } from './errors.ts';
import { fatalOf } from './failures.ts';
import { check, remove, replay, resync } from './postgres/maintenance.ts';
import { PostgresSource } from './postgres/source.ts';
import { settingsOf } from './settings.ts';
import { checkWithTable, resyncTable, TableOutboxSource, tableOutboxOf } from './table-outbox/source.ts';
import type { SourceContext } from './writer.ts';

export type { SourceConfig } from './config.ts';
export { SOURCE_ADVICE, SourceError, type SourceErrorCode } from './errors.ts';

/** A handle to a source that `source` has started. */
export interface RunningSource {
  /** Resolves after `stop` or `client.close`. Rejects with a `SourceError` if the source needs an operator. */
  readonly done: Promise<void>;
  /**
   * Disconnects, so that a standby takes over. The slot remains and retains WAL. Returns `done`. The options limit
   * only the wait.
   */
  stop(options?: CallOptions): Promise<void>;
}

/** Logging and metrics options for `source`. */
export interface SourceOptions {
  /** Receives the source's log messages. Defaults to the client's logger, or else to the console for warnings. */
  readonly logger?: Logger;
  /** Receives the source's metrics, which `metricsPort` serves. Defaults to a new Prometheus meter. */
  readonly meter?: Meter;
  /** @internal Called when the source becomes active or a standby, and without a state when it is interrupted. */
  readonly onState?: ((state: 'running' | 'standby' | undefined, problem?: string) => void) | undefined;
  /** @internal Stops the source, even while it starts. */
  readonly signal?: AbortSignal | undefined;
  /** @internal Decides on an outbox target that the config does not list. */
  readonly isOutboxTarget?: ((kind: 'topic' | 'queue', name: string) => Promise<boolean>) | undefined;
}

/**
 * Starts a source. Resolves once every later commit is captured, for example by its replication slot. The source
 * then runs in the background, or waits as a standby, until it is stopped or fails.
 * @throws SourceError if the configuration is invalid or the database is not ready
 */
export async function source(
  client: Odradek,
  config: SourceConfig,
  options: SourceOptions = {},
): Promise<RunningSource> {
  const context = contextOf(client, config, options);
  const cluster = client.internalCluster();
  const { onClusterDeleted } = cluster.runtime;
  const endpoint = await serveEndpoint(context.meter, context.settings).catch(rethrow);
  const outbox = tableOutboxOf(context.settings);
  const running = outbox ? new TableOutboxSource(context, outbox) : new PostgresSource(context);
  onAbort(options.signal, () => void running.close());
  const started = await new Promise<RunningSource>((resolve, reject) => {
    const stop = (limit?: CallOptions): Promise<void> => {
      endpoint.isReady = false;
      const closing = running.close();
      return bounded(cluster, limit, () => closing.then(() => done));
    };
    const onStarted = (): void => {
      endpoint.isReady = true;
      resolve({ done, stop });
    };
    const done: Promise<void> = running.run(onStarted).finally(endpoint.close);
    done.then(onStarted, reject);
  });
  logFailure(started.done, context.logger, { source: config.name }, 'The source has stopped');
  // The slot would outlive its position, and so stop the source of the next test.
  if (!outbox)
    onClusterDeleted?.(() => Promise.allSettled([started.stop()]).then(() => remove(context.settings)));
  return started;
}

/**
 * Checks the settings, privileges and tables of the database without changing anything. Returns warnings.
 * @throws SourceError `DATABASE_NOT_READY`, whose message lists each problem with the SQL that fixes it
 */
export async function checkSource(config: SourceConfig): Promise<string[]> {
  const settings = settingsOf(config);
  const outbox = tableOutboxOf(settings);
  return (outbox ? checkWithTable(settings, outbox) : check(settings)).catch(rethrow);
}

/**
 * Discards the stored position of a stopped source, for example after `POSITION_LOST`. Its next start takes new
 * snapshots, and deletes the keys whose rows no longer exist.
 * @throws SourceError `SOURCE_RUNNING`
 */
export async function resyncSource(client: Odradek, config: SourceConfig): Promise<void> {
  const context = contextOf(client, config, {});
  await resync(context).catch(rethrow);
  if (tableOutboxOf(context.settings)) await resyncTable(context).catch(rethrow);
}

/**
 * Makes a stopped source continue from the position in its restored topics. Its next start delivers every later change
 * again, without a snapshot. The source must have run with `walRetentionMs`, and one restore must have returned all of
 * its topics without gaps.
 * @throws SourceError `SOURCE_RUNNING`, or `POSITION_LOST` if the slot no longer has those changes or a topic was left out
 */
export async function replaySource(client: Odradek, config: SourceConfig): Promise<void> {
  await replay(contextOf(client, config, {})).catch(rethrow);
}

/**
 * Drops the replication slot and the publication of a stopped source, which releases its WAL and discards
 * undelivered outbox messages, except those in `outbox.table`. It does not need the cluster. To use the source again, call `resyncSource`.
 * @throws SourceError `SOURCE_RUNNING`
 */
export async function removeSource(config: SourceConfig): Promise<void> {
  await remove(settingsOf(config)).catch(rethrow);
}

function contextOf(
  client: Odradek,
  config: SourceConfig,
  {
    logger = client.internalCluster().runtime.warnings,
    meter = ownMeter(),
    onState,
    isOutboxTarget,
  }: SourceOptions,
): SourceContext {
  return {
    client,
    settings: settingsOf({ ...config, edition: config?.edition ?? client.edition }),
    logger,
    meter,
    onState,
    isOutboxTarget,
  };
}

function rethrow(cause: unknown): never {
  throw fatalOf(cause) ?? new SourceError('UNAVAILABLE', asError(cause).message, { cause });
}
