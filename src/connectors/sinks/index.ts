/**
 * Copies topics to PostgreSQL, OpenSearch, Elasticsearch, S3, Google Cloud Storage or HDFS, exactly once.
 * @packageDocumentation
 */

import type { Odradek } from '../../client/node.ts';
import { bounded, type CallOptions } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import { warnOfDefault, withEdition } from '../../core/platform/editions.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import { ownMeter, serveEndpoint } from '../runtime/endpoint.ts';
import { logFailure } from '../runtime/errors.ts';
import { checkChoices, tableWarner } from './choices.ts';
import type { SinkConfig } from './config.ts';
import { rethrowForSink, SinkError } from './errors.ts';
import type { SinkKind } from './kind.ts';
import { kinds } from './kinds.ts';
import { previewOf } from './preview.ts';
import { retrying } from './retrying.ts';
import { type CommonSettings, checkedSettings } from './settings.ts';
import { Sink } from './sink.ts';

export type { SinkConfig } from './config.ts';
export { SINK_ADVICE, SinkError, type SinkErrorCode } from './errors.ts';

/** A handle to a sink that `sink` has started. */
export interface RunningSink {
  /**
   * Resolves after a graceful shutdown. Rejects if the sink fails, for example when the store is unavailable
   * for longer than `retryMs`, or a record is rejected and no `deadLetterTopic` is set. With `onFailure: 'pause'`,
   * the failure of a record, table or index only pauses its partition.
   */
  readonly done: Promise<void>;
  /**
   * Shuts down gracefully: writes buffered records, commits offsets and leaves the consumer group. Returns
   * `done`. The options limit only the wait.
   */
  stop(options?: CallOptions): Promise<void>;
}

/** Logging and metrics options for `sink`. */
export interface SinkOptions {
  /** Receives the sink's log messages. Defaults to the client's logger, or else to the console for warnings. */
  readonly logger?: Logger;
  /** Receives the sink's metrics, which `metricsPort` serves. Defaults to a new Prometheus meter. */
  readonly meter?: Meter;
  /** @internal Ends the retries of the start. */
  readonly signal?: AbortSignal | undefined;
  /** @internal Called for each failure of the store that the running sink retries. */
  readonly onRetry?: ((problem: string) => void) | undefined;
}

/**
 * Starts a sink. Resolves once the store is open; the sink then runs in the background until it is stopped or
 * fails.
 * @throws SinkError if the configuration is invalid or the store cannot be opened
 */
export async function sink(
  client: Odradek,
  config: SinkConfig,
  {
    logger = client.internalCluster().runtime.warnings,
    meter = ownMeter(),
    signal,
    onRetry,
  }: SinkOptions = {},
): Promise<RunningSink> {
  const { kind, settings } = await parsed(client, config);
  const cluster = client.internalCluster();
  const endpoint = await serveEndpoint(meter, settings).catch(rethrowForSink);
  const store = await retrying(
    () => kind.open(settings, logger, meter),
    settings.retryMs,
    signal ?? new AbortController().signal,
    (error, waitMs) => {
      logger.warn({ error: asError(error), waitMs }, 'Cannot open the store, retrying');
    },
  ).catch((error: unknown) => {
    endpoint.close();
    throw error;
  });
  const running = new Sink(
    settings,
    { client, store, logger, meter, onRetry, inspect: tableWarner(config, logger) },
    kind.acceptsPartialRows,
  );
  endpoint.isReady = true;
  const done = running.run().finally(endpoint.close);
  logFailure(done, logger, { group: settings.group }, 'The sink has stopped');
  done.catch((error: unknown) => {
    const mayBeOfOneTopic =
      error instanceof SinkError && ['RECORD_REJECTED', 'STORE_REFUSES'].includes(error.code);
    if (mayBeOfOneTopic && !settings.onFailure && hasSeveralTopics(settings))
      warnOfDefault(
        logger,
        { group: settings.group },
        'A failure in one topic stops all topics of the sink',
        'onFailure',
      );
  });
  return {
    done,
    stop(limit) {
      endpoint.isReady = false;
      running.stop();
      return bounded(cluster, limit, () => done);
    },
  };
}

/**
 * Performs a dry run. Yields, as text, what the sink would write for the records between the group's
 * committed offsets and the current end of each partition. Nothing is written or committed.
 * @throws SinkError if the configuration is invalid
 */
export async function* preview(client: Odradek, config: SinkConfig): AsyncGenerator<string> {
  const { kind, settings } = await parsed(client, config);
  try {
    yield* previewOf(client, kind, settings);
  } catch (error) {
    rethrowForSink(error);
  }
}

async function parsed(client: Odradek, config: SinkConfig) {
  const { kind: name, ...keys } = config;
  const kind = Object.hasOwn(kinds, name) ? ((await kinds[name]()) as SinkKind) : undefined;
  if (!kind)
    throw new SinkError(
      'INVALID_CONFIG',
      `kind must be one of ${Object.keys(kinds).join(', ')}, not ${name}`,
    );
  const settings = checkedSettings(kind.keys, keys);
  const edition = settings.edition ?? client.edition;
  if (edition) checkChoices(config);
  // A sink of one topic has no other table to continue with, so its failure stays that of the process.
  return { kind, settings: hasSeveralTopics(settings) ? withEdition(edition, 'sinks', settings) : settings };
}

const hasSeveralTopics = ({ topics }: CommonSettings): boolean =>
  topics instanceof RegExp || topics.length > 1;
