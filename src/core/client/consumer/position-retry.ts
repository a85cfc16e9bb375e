/** Handles a failed fetch or offset lookup: schedules a retry, or fails the partition if the error is fatal. */

import { forTopic } from '../../protocol/access/denials.ts';
import type { KafkaError } from '../../protocol/errors/errors.ts';
import { retryDelayMs } from '../cluster/backoff.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { isRetriable, mustRejoin } from '../errors.ts';
import { isRejectedCredential } from '../rejected-credentials.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { ConsumerSettings } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import type { ConsumerTelemetry } from './stats.ts';

export function retryOrFail(
  cluster: Cluster,
  settings: ConsumerSettings,
  positions: FetchPositions,
  { events, stats }: ConsumerTelemetry,
  state: PartitionState,
  error: Error,
): void {
  const { clock, random, logger } = cluster.runtime;
  state.busy = false;
  // The application learns of a denial, and the partition resumes once the permission is granted.
  if ((error as KafkaError).code === 'TOPIC_AUTHORIZATION_FAILED')
    positions.report(forTopic(error, state.topic));
  // An error that means that the member was removed from its group (`mustRejoin`) is not fatal. The next
  // heartbeat gets the same error, and the member then releases the partition and rejoins.
  else if (!isRetriable(error) && !mustRejoin(error) && !waitsForCredentials(cluster, settings, error)) {
    positions.fail(state, error);
    return;
  }
  state.failures++;
  state.retryAtMs = clock.monotonicMs() + retryDelayMs(cluster.limits, state.failures, random);
  const { topic, partition, phase, failures } = state;
  stats.retries++;
  warnIfStalled(cluster, failures, `the topic ${topic}`, error);
  cluster.noteRetry(phase === 'fetching' ? 'fetch' : 'offset', error, failures, { topic, partition }, events);
  logger.info(
    { topic, partition, phase, failures, err: error },
    'A fetch or offset lookup failed and will be retried',
  );
  cluster.requestUpdate();
}

/**
 * Returns whether to retry after an authentication failure, and warns if so. Credentials that have never worked are
 * more likely a mistake in the deployment, which should fail at once.
 */
export function waitsForCredentials(
  cluster: Cluster,
  { autoRecover }: ConsumerSettings,
  error: unknown,
): boolean {
  if (!autoRecover || cluster.stats.connects === 0 || !isRejectedCredential(error)) return false;
  cluster.warnOnce('consumer: cannot authenticate (SASL_AUTHENTICATION_FAILED), and keeps trying');
  return true;
}

/** More consecutive failures than a failover causes. */
const STALLED_FAILURES = 15;

/** A consumer retries without a limit, so an outage would otherwise look like an idle topic. */
export function warnIfStalled(cluster: Cluster, failures: number, what: string, error: unknown): void {
  if (failures === STALLED_FAILURES)
    cluster.warnOnce(`consumer: cannot reach ${what} (${Object(error).code}), and keeps trying`);
}
