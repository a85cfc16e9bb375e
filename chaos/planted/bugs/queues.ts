import type { PlantedBug } from '../planted-bug.ts';

/** Bugs in share groups and delay topics, one for each guarantee of a job queue. */
export const QUEUE_BUGS: readonly PlantedBug[] = [
  {
    name: 'job archived without a dead letter',
    row: 'a failed record is finished only when its dead letter is written (KIP-1191)',
    file: 'src/share/window.ts',
    replace: "this.#config.deadLetters ? 'archiving' : 'finished'",
    by: "'finished'",
    scenario: 'queueFailovers',
    seedsMax: 20,
    trips: 'job lost',
  },
  {
    name: 'job lock not extended by its renewal',
    row: 'a renewal restarts the lock (KIP-1222)',
    file: 'src/share/window.ts',
    replace: 'ACKNOWLEDGE_TYPE.renew)\n        range.lockedUntilMs =',
    by: 'ACKNOWLEDGE_TYPE.renew)\n        range.lockedUntilMs ||=',
    scenario: 'queueFailovers',
    seedsMax: 20,
    trips: 'two locks',
  },
  {
    name: 'job acknowledgement confirmed before it is durable',
    row: 'share state is stored before the response (KIP-932)',
    file: 'src/share/share-partition.ts',
    replace: 'await this.#store();',
    by: 'void this.#store().catch(() => {});',
    scenario: 'queueFailovers',
    seedsMax: 50,
    trips: 'delivered after acknowledgement',
  },
  {
    name: 'job in a backoff does not block its key',
    row: "a negative acknowledgement breaks the order in Pulsar's Key_Shared subscriptions",
    file: 'src/share/selection.ts',
    replace: 'busyKeys.add(range.key);',
    by: 'range.retryAtMs <= limits.jobTimeMs && busyKeys.add(range.key);',
    scenario: 'queueOrder',
    seedsMax: 20,
    trips: 'key order',
  },
  {
    name: 'job moved together with those that are due earlier',
    row: 'a delay is a lower bound',
    file: 'src/scheduler/delay-index.ts',
    replace: 'row.dueMs > nowMs',
    by: 'row.dueMs > nowMs + 250',
    scenario: 'queueFailovers',
    seedsMax: 20,
    trips: 'delivered early',
  },
  {
    name: 'job moved again by the next leader of its delay topic',
    row: "a new leader must replay its predecessor's moves",
    file: 'src/scheduler/delay-log.ts',
    replace: 'this.#nextOffset = indexBatch(this.index, batch, this.#nextOffset);',
    by: `const header = readBatchHeader(batch);
      if (header.partitionLeaderEpoch < this.leader.core.leaderEpoch && header.attributes & ATTRIBUTE.control)
        this.index.endTransaction(header.producerId, false);
      this.#nextOffset = indexBatch(this.index, batch, this.#nextOffset);`,
    scenario: 'queueFailovers',
    seedsMax: 20,
    trips: 'enqueued twice',
  },
];
