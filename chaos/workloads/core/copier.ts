import {
  ClientError,
  type Consumer,
  type ConsumerRecord,
  type KafkaError,
  type OdradekClient,
  type PartitionOffset,
  string,
  type TransactionalProducer,
} from '../../../src/client/index.ts';
import type { Outcome, Send } from '../../checker/history.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import type { ClientMachine } from '../client-machine.ts';
import { pollAgain } from '../poll-again.ts';
import type { Recorder } from '../recorder.ts';
import type { WorkloadContext, WorkTopic } from '../workload.ts';
import { clientErrorOf } from './member-history.ts';
import { MemberProcess } from './member-process.ts';

const ABORT_CHANCE = 0.15;
/** The probability of leaving the group, after which the copier resumes from the committed offsets. */
const LEAVE_CHANCE = 0.1;
/** Some transactions pause midway, so that faults are more likely to hit them. */
const DWELL_CHANCE = 0.3;
const DWELL_MS = 400;
/** The mean delay between leaving the group and committing or aborting the open transaction. */
const LEFT_MS = 600;
/** Separates a record's original value from the unique suffix of a copy. */
const COPIED = '>';

type ClientFailure = KafkaError | ClientError;

/** Returns the original value of a record that may have been copied. */
export const originOf = (value: string | null): string => value?.split(COPIED, 1)[0] ?? '';

/**
 * One instance of an exactly-once job. It copies each partition's records to the next partition and commits
 * its offsets in the same transaction. It aborts some transactions on purpose.
 */
export class Copier extends MemberProcess {
  readonly ended: Promise<void>;
  /** True if another process has taken the transactional id. This process exits once it is fenced. */
  isReplaced = false;
  readonly #recorder: Recorder;
  readonly #image: WorkloadContext['image'];
  readonly #pollMs: number;
  readonly #topic: WorkTopic;
  readonly #transactionalId: string;
  readonly #client: OdradekClient;
  readonly #consumer: Consumer<Uint8Array, string>;
  #sequence = 0;

  constructor(context: WorkloadContext, client: ClientMachine, topic: WorkTopic, transactionalId: string) {
    super(context, client, `${topic.name}-copiers`, null);
    const { recorder, image, pauseMs } = context;
    this.#recorder = recorder;
    this.#image = image;
    this.#pollMs = pauseMs;
    this.#topic = topic;
    this.#transactionalId = transactionalId;
    this.#client = client.client();
    this.#consumer = this.#client.consumer({
      group: this.group,
      value: string,
      autoOffsetReset: 'earliest',
      autoCommit: false,
      isolationLevel: 'read_committed',
      // The liveness and ownership checks assume the minimum session timeout.
      sessionTimeoutMs: 6_000,
    });
    this.ended = this.#run().catch((error: unknown) => void recorder.unexpected.push(error as Error));
  }

  /** True if the group's committed metadata has this copier's member id. */
  get isMember(): boolean {
    const memberId = this.#consumer.groupMetadata()?.memberId ?? '';
    return this.#image().groups.get(this.group)?.members.has(memberId) ?? false;
  }

  async #run(): Promise<void> {
    for (let producer = this.#connect(); ;) {
      // An empty transaction fences the previous process, whose open transaction would block reads and offset
      // fetches.
      const begun = producer.transaction(() => {});
      const error = (await begun.then(() => undefined, clientErrorOf)) ?? (await this.#copyAll(producer));
      if (error?.code !== 'TRANSACTION_FENCED') continue;
      if (this.isReplaced) return;
      void producer.close();
      producer = this.#connect();
    }
  }

  #connect(): TransactionalProducer {
    return this.#client.producer({
      transactionalId: this.#transactionalId,
      transactionTimeoutMs: this.random.between(1000, 30_000),
      maxBlockMs: this.random.between(1000, 10_000),
      deliveryTimeoutMs: this.random.between(5000, 20_000),
      lingerMs: 2,
    });
  }

  /** Copies until a transaction fails, then unsubscribes in order to rewind to the committed offsets. */
  async #copyAll(producer: TransactionalProducer): Promise<ClientFailure | undefined> {
    this.#consumer.subscribe(this.#topic.name, {
      onAssigned: (partitions) =>
        this.history.assigned(partitions, this.#consumer.groupMetadata()?.memberEpoch),
      // Record a loss, because without a final commit the member cannot confirm that it still owned them.
      onRevoked: (partitions) => this.history.lost(partitions),
      onLost: (partitions) => this.history.lost(partitions),
    });
    for (;;) {
      const records = await pollAgain(this.#consumer, this.#pollMs);
      this.history.polled(records);
      if (records.length === 0) continue;
      const error = await this.#copy(producer, records);
      const hasLeft = this.#consumer.groupMetadata() === undefined;
      if (error === undefined && !hasLeft && !this.random.chance(LEAVE_CHANCE)) continue;
      await this.#consumer.unsubscribe();
      return error;
    }
  }

  /** Copies these records in one transaction. Returns the error if it did not commit. */
  async #copy(
    producer: TransactionalProducer,
    records: readonly ConsumerRecord<Uint8Array, string>[],
  ): Promise<ClientFailure | undefined> {
    const sends: Unsettled[] = [];
    const record = (outcome: Outcome) => this.#record(records, sends, outcome);
    // If the process is killed, the transaction is recorded with an unknown outcome.
    const isOver = this.#recorder.began(() => record('unknown'));
    let isAborted = false;
    const end = async () => {
      const unfilled = await this.#fill(producer, records, sends).then(() => undefined, clientErrorOf);
      const error = unfilled ?? (await commit(producer));
      isAborted = unfilled !== undefined || error?.code === 'TRANSACTION_FAILED';
      return error;
    };
    const ended = end();
    // The recorded commit spans the whole transaction, since its offsets may take effect after a rebalance.
    await this.history.commit(async (offsets) => {
      const error = await ended;
      if (error === undefined) this.#checkOffsets(offsets);
      return error;
    });
    const error = await ended;
    const outcome = error === undefined ? 'ok' : isAborted ? 'failed' : 'unknown';
    isOver();
    record(outcome);
    if (error !== undefined) await producer.abort().catch(clientErrorOf);
    return error;
  }

  async #fill(
    producer: TransactionalProducer,
    records: readonly ConsumerRecord<Uint8Array, string>[],
    sends: Unsettled[],
  ): Promise<void> {
    const { name: topic, partitions } = this.#topic;
    await producer.begin();
    for (const [index, { partition, value }] of records.entries()) {
      if (index === records.length >> 1) await this.#dwell();
      const to = partition + 1;
      if (to === partitions) continue;
      const sequence = this.#sequence++;
      const copy = `${originOf(value)}${COPIED}${to} ${this.name}-${sequence}`;
      const send: Unsettled = { sequence, partition: `${topic}-${to}`, value: copy };
      sends.push(send);
      producer.send({ topic, partition: to, value: copy }).then(
        ({ offset }) => {
          if (offset >= 0) send.offset = offset;
        },
        // A failed send fails the transaction, which reports the error.
        () => {},
      );
    }
    await producer.sendOffsets(this.#consumer);
    const leaves = this.random.chance(LEAVE_CHANCE);
    if (leaves) await this.#leave();
    else await this.#dwell();
    const isAborted = this.random.chance(leaves ? 0.5 : ABORT_CHANCE);
    if (isAborted) throw new ClientError('ABORTED', 'aborted on purpose');
  }

  /** Leaves the group in mid-transaction. The new owners must wait for its pending offsets (KIP-447). */
  async #leave(): Promise<void> {
    await this.#consumer.unsubscribe();
    await this.client.sleep(this.random.exponential(LEFT_MS));
  }

  /** Checks that the offsets of an acknowledged transaction are in the committed metadata. */
  #checkOffsets(offsets: readonly PartitionOffset[]): void {
    const image = this.#image();
    const committed = image.groups
      .get(this.group)
      ?.offsets.get(image.topicByName(this.#topic.name)?.id ?? '');
    for (const { partition, offset } of offsets) {
      const found = committed?.get(partition)?.offset ?? 0;
      if (found >= offset) continue;
      const where = `${this.name} committed ${offset} of ${this.#topic.name}-${partition}, and ${found} is there`;
      this.#recorder.unexpected.push(
        new InvariantViolation('offsets of a committed transaction lost', where),
      );
    }
  }

  async #dwell(): Promise<void> {
    if (this.random.chance(DWELL_CHANCE)) await this.client.sleep(this.random.exponential(DWELL_MS));
  }

  #record(records: readonly { value: string | null }[], sends: readonly Unsettled[], outcome: Outcome): void {
    const process = this.name;
    for (const { offset, ...send } of sends) {
      const isThere = outcome === 'ok' && offset !== undefined;
      this.#recorder.add({ type: 'send', process, ...send, outcome, ...(isThere ? { offset } : {}) });
    }
    this.#recorder.add({
      type: 'transaction',
      process,
      outcome,
      isAlone: true,
      writes: sends.map(({ partition, value }) => ({ partition, value })),
      reads: records.map(({ value }) => value ?? ''),
    });
  }
}

type Unsettled = Pick<Send, 'sequence' | 'partition' | 'value'> & { offset?: number };

/** Retries the commit until its outcome is known. */
async function commit(producer: TransactionalProducer): Promise<ClientFailure | undefined> {
  for (;;) {
    const error = await producer.commit().then(() => undefined, clientErrorOf);
    if (error?.code !== 'TRANSACTION_UNFINISHED') return error;
  }
}
