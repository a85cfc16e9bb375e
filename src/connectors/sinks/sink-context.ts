/** What the parts of a running sink share: its consumer, its store, and the retries around calls to both. */

import type { Consumer, Odradek, TopicPartition } from '../../client/node.ts';
import { SINK_COMMIT, WRITTEN_COMMIT } from '../../core/client/sink-commits.ts';
import type { PolledRecord } from '../../core/client/task-loop.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import { DeadLetters } from './dead-letters.ts';
import { DestinationChecks } from './destination-checks.ts';
import { SINK_METRICS } from './metrics.ts';
import { DeletionWatch } from './missed-deletions.ts';
import { MovedKeys } from './moved-keys.ts';
import { isolated, PATIENCE_MS } from './pauses.ts';
import { GenerationStore } from './restored-topics.ts';
import { retrying } from './retrying.ts';
import type { CommonSettings } from './settings.ts';
import type { Store } from './store.ts';

export interface SinkPorts {
  readonly client: Odradek;
  readonly store: Store;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly onRetry?: ((problem: string) => void) | undefined;
  /** Sees each record before it is decoded. */
  readonly inspect?: ((record: PolledRecord) => void) | undefined;
}

export class SinkContext {
  readonly settings: CommonSettings;
  readonly ports: SinkPorts;
  readonly consumer: Consumer<Uint8Array, Uint8Array>;
  /** Wraps `ports.store`. Positions and writes must go through it, so that restored topics stay exactly once. */
  readonly store: GenerationStore;
  readonly checks: DestinationChecks;
  /** Undefined without a dead-letter topic. */
  readonly deadLetters: DeadLetters | undefined;
  /** Undefined unless the store applies tombstones, as is `movedKeys`. */
  readonly deletions: DeletionWatch | undefined;
  readonly movedKeys: MovedKeys | undefined;
  /** Aborted by a graceful shutdown, which interrupts all retries. */
  readonly stop = new AbortController();

  constructor(settings: CommonSettings, ports: SinkPorts, consumer: Consumer<Uint8Array, Uint8Array>) {
    const { client, store, logger } = ports;
    const { deadLetterTopic } = settings;
    this.settings = settings;
    this.ports = ports;
    this.consumer = consumer;
    this.store = new GenerationStore(store);
    this.checks = new DestinationChecks(client, consumer, store);
    this.deadLetters = deadLetterTopic ? new DeadLetters(ports, consumer, deadLetterTopic) : undefined;
    this.deletions = store.appliesTombstones
      ? new DeletionWatch(client.internalCluster(), settings)
      : undefined;
    this.movedKeys = store.appliesTombstones ? new MovedKeys(client, logger) : undefined;
  }

  /** Retries transient errors for up to `retryMs`. */
  retrying<T>(work: () => Promise<T>): Promise<T> {
    return retrying(work, this.settings.retryMs, this.stop.signal, (error, waitMs) => {
      this.ports.meter.counter(SINK_METRICS.retries).add();
      this.ports.onRetry?.(asError(error).message);
      this.ports.logger.warn({ error: asError(error), waitMs }, 'A store operation failed, retrying');
    });
  }

  /**
   * Calls the store for one partition, with retries. A partition that is already paused gets a single attempt.
   * @throws PartitionFailure with `onFailure: pause`, if the call keeps failing although the store as a whole works
   */
  callStore<T>({ pause }: AssignedPartition, call: () => Promise<T>): Promise<T> {
    const { onFailure, retryMs } = this.settings;
    const patienceMs = pause ? 0 : Math.min(PATIENCE_MS, retryMs / 2);
    return this.retrying(onFailure === 'pause' ? isolated(this.ports.store, patienceMs, call) : call);
  }

  /** Returns the metadata for an offset commit that has no dead letters, deferred records or failure to show. */
  plainMetadataOf({ topic }: TopicPartition): string {
    return this.ports.store.hasWritten?.(topic) ? WRITTEN_COMMIT : SINK_COMMIT;
  }

  warn(error: unknown, message: string): void {
    this.ports.logger.warn({ group: this.settings.group, error: asError(error) }, message);
  }
}
