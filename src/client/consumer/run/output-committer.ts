/**
 * Commits the output of `consumer.run` together with the offsets of its input (KIP-447).
 *
 * Handlers run outside of transactions and only collect their output. Each transaction takes the handled records at
 * the front of every ledger, so it never has output whose input it does not commit. If it aborts, the next one writes
 * the same output, and no handler runs again. Only if its outcome is unknown does the consumer discard the output and
 * return to the committed offsets.
 */

import { asError } from '../../../platform/as-error.ts';
import { backoffMs, sleep } from '../../../platform/time/retry.ts';
import { uuidFrom } from '../../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { ClientError, isRetriable, mustRejoin } from '../../errors.ts';
import { hasCode } from '../../fitted-send.ts';
import { SendManyError } from '../../producer/delivery.ts';
import { type ProducerOptions, producerSettings } from '../../producer/options.ts';
import type { ProducerRecord } from '../../producer/record.ts';
import { type IdCheck, RecordSerializer } from '../../producer/record-serializer.ts';
import { isFenced } from '../../producer/transaction-core.ts';
import { type Transaction, TransactionalProducer } from '../../producer/transactional-producer.ts';
import type { ConsumerCommits } from '../commits.ts';
import type { FetchPositions } from '../fetch-positions.ts';
import type { OffsetAndEpoch } from '../ledger.ts';
import { CallOutput } from './output.ts';
import type { PartitionTasks, Task } from './partition-tasks.ts';
import type { RunTransactionOptions } from './types.ts';

/** The shortest time between the starts of two transactions, as in Kafka Streams. */
const INTERVAL_MS = 100;
const BACKOFF_MS_MAX = 5_000;
/** The open transaction of a killed process holds up its partitions, and the readers of its output, for this long. */
const TRANSACTION_TIMEOUT_MS = 10_000;
/** The time for which the end of a run waits for the abort of its last transaction. */
const ABORT_MS = 1_000;
/** The runner limits the output that waits, so the producer's buffer must take all of it. */
const BUFFER_BYTES_MAX = 2 ** 31 - 1;

/** The errors after which another transaction can succeed, although they are not retriable within this one. */
const ABORTABLE = [
  'TRANSACTION_ABORTABLE',
  'INVALID_TXN_STATE',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'UNKNOWN_PRODUCER_ID',
];
/** The errors that are the fault of a single record. */
const REJECTED_RECORD = ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE', 'INVALID_RECORD', 'INVALID_TIMESTAMP'];

export interface CommitterHost {
  readonly cluster: Cluster;
  readonly group: string;
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  partitions(): PartitionTasks[];
  onCommitted(tasks: readonly Task[]): void;
  /** Discards the tasks of a partition, and reads it from its committed offset. */
  rewind(partition: PartitionTasks): void;
  /** Replaces output that the cluster has rejected with a dead letter. Returns false if that is not possible. */
  onRejected(task: Task, error: Error): Promise<boolean>;
  fail(error: unknown): void;
}

/** What a transaction commits of one partition. */
interface Part {
  readonly partition: PartitionTasks;
  readonly tasks: readonly Task[];
  readonly position: OffsetAndEpoch;
}

export class OutputCommitter {
  readonly #host: CommitterHost;
  readonly #options: ProducerOptions & { readonly transactionTimeoutMs: number };
  readonly #hasOwnId: boolean;
  readonly #serializer: RecordSerializer<unknown, unknown>;
  readonly #idCheck: IdCheck | undefined;
  readonly #stop = new AbortController();
  #producer: TransactionalProducer | undefined;
  #loop: Promise<void> | undefined;

  /** @throws ClientError `INVALID_CONFIG` for an invalid option */
  constructor(host: CommitterHost, options: RunTransactionOptions<never, never>) {
    const { runtime } = host.cluster;
    const { key, value, transactionalId, transactionTimeoutMs = TRANSACTION_TIMEOUT_MS, ...others } = options;
    this.#host = host;
    this.#hasOwnId = transactionalId !== undefined;
    this.#options = {
      ...others,
      transactionalId: transactionalId ?? `${host.group}.${uuidFrom(runtime.random.bytes(16))}`,
      transactionTimeoutMs,
      bufferBytesMax: BUFFER_BYTES_MAX,
      lingerMs: 0,
    };
    producerSettings(this.#options);
    this.#serializer = new RecordSerializer({ key, value } as ProducerOptions<unknown, unknown>, runtime);
    this.#idCheck = this.#serializer.idCheck();
  }

  newOutput(): CallOutput {
    return new CallOutput(this.#host.cluster.runtime, this.#serializer);
  }

  /** Starts to commit, unless that is under way. The first transaction is empty, and aborts that of a predecessor. */
  wake(): void {
    if (this.#loop || this.#stop.signal.aborted) return;
    this.#loop = this.#commitAll().catch((error: unknown) => {
      this.#stop.abort();
      for (const partition of this.#host.partitions()) partition.abandon();
      this.#host.fail(error);
    });
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#loop;
    await this.#producer?.close({ timeoutMs: ABORT_MS });
  }

  async #commitAll(): Promise<void> {
    const { clock, timers } = this.#host.cluster.runtime.realTime;
    const { signal } = this.#stop;
    // The handler that woke the committer is still in its call, and others may be about to finish.
    await Promise.resolve();
    for (let failures = 0; !signal.aborted && (!this.#producer || this.#parts().length > 0); ) {
      const sinceMs = clock.monotonicMs();
      failures = (await this.#commit(sinceMs)) ? 0 : failures + 1;
      const delayMs = backoffMs(failures, INTERVAL_MS, BACKOFF_MS_MAX) - (clock.monotonicMs() - sinceMs);
      if (delayMs > 0) await sleep(timers, delayMs, signal);
    }
    this.#loop = undefined;
  }

  #parts(): Part[] {
    return this.#host.partitions().flatMap((partition): Part | [] => {
      const { state } = partition;
      const tasks: Task[] = [];
      let position = state.next;
      let isBlocked = false;
      for (const task of partition.unfinished) {
        isBlocked ||= task.state !== 'handled';
        if (!isBlocked) tasks.push(task);
        else if (task.position.offset < position.offset) position = task.position;
      }
      // Without records, the position still moves past markers, and the start of a new group must be stored.
      const hasNews = tasks.length > 0 || (position.offset !== state.committed && !state.suspended);
      const last = tasks.at(-1);
      // The lookup for a seek is pending. A partition that is being released would never complete it.
      if (position.offset < 0 && last && state.suspended)
        position = { offset: last.offset + 1, leaderEpoch: -1 };
      return hasNews && position.offset >= 0 && !partition.isAbandoned ? { partition, tasks, position } : [];
    });
  }

  /** Runs one transaction. Returns false if it has failed and can be repeated. */
  async #commit(sinceMs: number): Promise<boolean> {
    const { cluster, commits } = this.#host;
    let parts: Part[] = [];
    this.#producer ??= new TransactionalProducer(cluster, this.#options);
    try {
      // An earlier plain commit must not overwrite the offsets of this transaction.
      await commits.settled();
      await this.#producer.transaction(
        (tx) => {
          parts = this.#parts();
          return this.#write(tx, parts);
        },
        { signal: this.#stop.signal },
      );
    } catch (error) {
      await this.#onFailure(asError(error), parts, sinceMs);
      return false;
    }
    for (const { partition, tasks, position } of parts) {
      partition.state.committed = position.offset;
      partition.state.ledger.onCommitted(position);
      partition.onCommitted(tasks);
      this.#host.onCommitted(tasks);
    }
    return true;
  }

  async #write(tx: Transaction, parts: readonly Part[]): Promise<void> {
    const outdated = this.#idCheck?.();
    if (outdated) throw outdated;
    const offsets = parts.map(({ partition: { state }, position }) => {
      const { topic, topicId, partition } = state;
      return { topic, topicId, partition, ...position, metadata: null };
    });
    const records = parts.flatMap(({ tasks }) => tasks.flatMap(({ output }) => output ?? []));
    await Promise.all([
      tx.sendOffsets({ consumed: () => ({ ...this.#host.commits.ofMember(offsets), hasTopicIds: true }) }),
      tx.sendMany(records as ProducerRecord<Uint8Array, Uint8Array>[]),
    ]);
    // From now on, the next owner of a partition waits for this transaction. An earlier one may have read its input.
    if (parts.some(({ partition }) => partition.isAbandoned))
      throw new ClientError(
        'TRANSACTION_FAILED',
        'a partition of the transaction has gone to another member',
      );
  }

  /** Prepares the next transaction, or throws if that would fail in the same way. */
  async #onFailure(error: Error, parts: readonly Part[], sinceMs: number): Promise<void> {
    const { cluster, group } = this.#host;
    const { transactionalId, transactionTimeoutMs } = this.#options;
    const isInDoubt = hasCode(error, ['TRANSACTION_UNFINISHED', 'TRANSACTION_OUTCOME_UNKNOWN']);
    if (isInDoubt) for (const { partition } of parts) this.#host.rewind(partition);
    if (this.#stop.signal.aborted) return;
    const hasTimedOut = cluster.runtime.realTime.clock.monotonicMs() - sinceMs >= transactionTimeoutMs;
    // Taking the id back would fence the other process in turn.
    if (isFenced(error) && this.#hasOwnId && !hasTimedOut) throw error;
    const tasks = parts.flatMap((part) => part.tasks);
    const [rejected, cause] = rejectionIn(error, tasks) ?? [];
    const isReplaced = rejected && cause && (await this.#host.onRejected(rejected, cause));
    if (!isReplaced && (cluster.closed || isPermanent(cause ?? error))) throw cause ?? error;
    for (const task of tasks) task.error = error;
    const { logger, warnings } = cluster.runtime;
    (isReplaced || hasCode(error, ['COMMIT_FAILED', 'ILLEGAL_GENERATION', 'UNKNOWN_MEMBER_ID'])
      ? logger
      : warnings
    ).warn({ group, transactionalId, err: error }, 'A transaction failed and will be repeated');
    // A new producer ends whatever the old one has left open when it initializes.
    await this.#producer?.close({ timeoutMs: 0 });
    this.#producer = undefined;
  }
}

/** Returns the task whose output the cluster has rejected, and the reason. */
function rejectionIn(error: Error, tasks: readonly Task[]): [Task, Error] | undefined {
  if (!(error instanceof SendManyError)) return undefined;
  const index = error.results.findIndex((result) => hasCode(result, REJECTED_RECORD));
  const task = tasks.flatMap((each) => (each.output ?? []).map(() => each))[index];
  return task && [task, error.results[index] as Error];
}

function isPermanent(error: Error): boolean {
  if (isFenced(error) || hasCode(error, ABORTABLE)) return false;
  if (hasCode(error, ['INVALID_RECORD', 'END_OFFSET_CHANGED', 'SERIALIZATION_FAILED'])) return true;
  // The producer has already waited `maxBlockMs` for the topic.
  if (error instanceof SendManyError && hasCode(error, ['UNKNOWN_TOPIC_OR_PARTITION'])) return true;
  for (let each: unknown = error; each instanceof Error; each = each.cause)
    if (each instanceof KafkaError) return !isRetriable(each) && !mustRejoin(each);
  return false;
}
