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
/** The size of the records after which a transaction takes no more. A timeout or a rejected record lowers it. */
const TRANSACTION_BYTES_MAX = 8 * 2 ** 20;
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
const REBALANCED = ['COMMIT_FAILED', 'ILLEGAL_GENERATION', 'UNKNOWN_MEMBER_ID'];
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
  #bytesMax = TRANSACTION_BYTES_MAX;
  /** The index of the partition that goes first, so that each gets its turn when the size is limited. */
  #turn = 0;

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
    for (let failures = 0; !signal.aborted && (!this.#producer || this.#parts().length > 0);) {
      const sinceMs = clock.monotonicMs();
      const outcome = await this.#commit(sinceMs);
      failures = outcome === 'failed' ? failures + 1 : 0;
      const delayMs = backoffMs(failures, INTERVAL_MS, BACKOFF_MS_MAX) - (clock.monotonicMs() - sinceMs);
      if (delayMs > 0 && outcome !== 'partial') await sleep(timers, delayMs, signal);
    }
    this.#loop = undefined;
  }

  #parts(): Part[] {
    const partitions = this.#host.partitions().filter(({ isAbandoned }) => !isAbandoned);
    const parts: Part[] = [];
    let leftBytes = this.#bytesMax;
    for (let i = 0; i < partitions.length && leftBytes > 0; i++) {
      const part = partOf(partitions[(this.#turn + i) % partitions.length] as PartitionTasks, leftBytes);
      if (part === undefined) continue;
      parts.push(part);
      leftBytes -= bytesOf([part]);
    }
    return parts;
  }

  /** Runs one transaction. After `partial`, the next one can take the rest at once. */
  async #commit(sinceMs: number): Promise<'committed' | 'partial' | 'failed'> {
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
      return this.#onFailure(asError(error), parts, sinceMs);
    }
    const isPartial = bytesOf(parts) >= this.#bytesMax;
    if (isPartial) this.#bytesMax = Math.min(TRANSACTION_BYTES_MAX, this.#bytesMax * 2);
    this.#turn++;
    for (const { partition, tasks, position } of parts) {
      partition.state.committed = position.offset;
      partition.state.ledger.onCommitted(position);
      partition.onCommitted(tasks);
      this.#host.onCommitted(tasks);
    }
    return isPartial ? 'partial' : 'committed';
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
      tx.sendOffsets({
        consumed: () => ({ ...this.#host.commits.ofMember(offsets), hasTopicIds: true, omitsDeleted: true }),
      }),
      tx.sendMany(records as ProducerRecord<Uint8Array, Uint8Array>[]),
    ]);
    // From now on, a lookup of the committed offsets waits for this transaction. An earlier one did not.
    if (
      parts.some(
        ({ partition, tasks }) =>
          partition.isAbandoned || tasks.some((task) => !partition.unfinished.has(task)),
      )
    )
      throw new ClientError(
        'TRANSACTION_FAILED',
        'a rebalance or a seek has taken away input of the transaction',
      );
  }

  /** Prepares the next transaction, or throws if that would fail in the same way. */
  async #onFailure(error: Error, parts: readonly Part[], sinceMs: number): Promise<'partial' | 'failed'> {
    const { cluster, group } = this.#host;
    const { transactionalId, transactionTimeoutMs } = this.#options;
    const isInDoubt = hasCode(error, ['TRANSACTION_UNFINISHED', 'TRANSACTION_OUTCOME_UNKNOWN']);
    if (isInDoubt) for (const { partition } of parts) this.#host.rewind(partition);
    if (this.#stop.signal.aborted) return 'failed';
    const hasTimedOut = cluster.runtime.realTime.clock.monotonicMs() - sinceMs >= transactionTimeoutMs;
    // Taking the id back would fence the other process in turn.
    if (isFenced(error) && this.#hasOwnId && !hasTimedOut) throw error;
    const tasks = parts.flatMap((part) => part.tasks);
    const writers = tasks.filter(({ output }) => output?.length);
    const rejection = rejectionIn(error);
    if (hasTimedOut || rejection) this.#bytesMax = Math.max(1, Math.min(this.#bytesMax, bytesOf(parts)) / 4);
    // A node rejects a whole batch, so smaller transactions must first show whose record is the cause.
    const isRejected =
      rejection && (writers.length > 1 || (await this.#host.onRejected(writers[0] as Task, rejection)));
    if (!isRejected && (cluster.closed || rejection || isPermanent(error))) throw rejection ?? error;
    for (const task of tasks) task.error = error;
    const { logger, warnings } = cluster.runtime;
    (isRejected || hasCode(error, REBALANCED) ? logger : warnings).warn(
      { group, transactionalId, err: error },
      'A transaction failed and will be repeated',
    );
    // A new producer ends whatever the old one has left open when it initializes.
    await this.#producer?.close({ timeoutMs: 0 });
    this.#producer = undefined;
    return isRejected ? 'partial' : 'failed';
  }
}

/** Returns the handled tasks at the front of a ledger, up to the call that reaches `bytesMax`, if there is news. */
function partOf(partition: PartitionTasks, bytesMax: number): Part | undefined {
  const { state } = partition;
  const tasks: Task[] = [];
  let position = state.next;
  let bytes = 0;
  let isComplete = false;
  for (const task of partition.unfinished) {
    isComplete ||= task.state !== 'handled';
    if (isComplete) {
      if (task.position.offset < position.offset) position = task.position;
      if (state.ledger.isOrdered) break;
      continue;
    }
    tasks.push(task);
    bytes += task.sizeBytes;
    // The last task of a batch has the output of all of them.
    isComplete = bytes >= bytesMax && task.output !== undefined;
  }
  const last = tasks.at(-1);
  // Without records, the position still moves past markers, and the start of a new group must be stored.
  if (!last && (position.offset === state.committed || state.suspended)) return undefined;
  if (position.offset >= 0) return { partition, tasks, position };
  // The lookup for a seek is pending. A partition that is being released would never complete it.
  const rest = [...partition.unfinished].slice(tasks.length).map((task) => task.position.offset);
  const offset = rest.reduce((lowest, each) => Math.min(lowest, each), (last?.offset ?? 0) + 1);
  return last && state.suspended ? { partition, tasks, position: { offset, leaderEpoch: -1 } } : undefined;
}

const bytesOf = (parts: readonly Part[]): number =>
  parts.reduce((sum, { tasks }) => tasks.reduce((bytes, { sizeBytes }) => bytes + sizeBytes, sum), 0);

/** Returns the error of a record that the cluster has rejected for its content. */
const rejectionIn = (error: Error): Error | undefined =>
  error instanceof SendManyError
    ? (error.results.find((result) => hasCode(result, REJECTED_RECORD)) as Error | undefined)
    : undefined;

function isPermanent(error: Error): boolean {
  if (isFenced(error) || hasCode(error, ABORTABLE)) return false;
  if (hasCode(error, ['INVALID_RECORD', 'END_OFFSET_CHANGED', 'SERIALIZATION_FAILED'])) return true;
  // The producer has already waited `maxBlockMs` for the topic.
  if (error instanceof SendManyError && hasCode(error, ['UNKNOWN_TOPIC_OR_PARTITION'])) return true;
  for (let each: unknown = error; each instanceof Error; each = each.cause)
    if (each instanceof KafkaError) return !isRetriable(each) && !mustRejoin(each);
  return false;
}
