import {
  ClientError,
  type Consumer,
  type ConsumerRecord,
  type KafkaError,
  type OdradekClient,
  type PartitionOffset,
  string,
  type TransactionalProducer,
} from '../../src/client/index.ts';
import type { Outcome, Send } from '../checker/history.ts';
import { InvariantViolation } from '../invariants/violation.ts';
import type { ClientMachine } from './client-machine.ts';
import { clientErrorOf } from './member-history.ts';
import { MemberProcess } from './member-process.ts';
import { pollAgain } from './poll-again.ts';
import type { Recorder } from './recorder.ts';
import type { WorkloadContext, WorkTopic } from './workload.ts';

const ABORT_CHANCE = 0.15;
/** After a commit it may begin anew, from the offsets that it has just committed. */
const LEAVE_CHANCE = 0.1;
/** It takes its time within some transactions, so that more can happen to these. */
const DWELL_CHANCE = 0.3;
const DWELL_MS = 400;
/** One that left the group first ends its transaction after this mean time, and as often aborts it. */
const LEFT_MS = 600;
/** Between a record and the name of its copy, which is another in each transaction. */
const COPIED = '>';

type ClientFailure = KafkaError | ClientError;

/** The value that a record was written with at first, however often it was copied since. */
export const originOf = (value: string | null): string => value?.split(COPIED, 1)[0] ?? '';

/**
 * An instance of an exactly-once job. It copies the records of each partition to the next one, in transactions that commit
 * its positions as well. Some it aborts on purpose.
 */
export class Copier extends MemberProcess {
  readonly ended: Promise<void>;
  /** Another process has its transactional id. It ends once it learns of that. */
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
      // The checks of liveness and hand-overs are written for the shortest session.
      sessionTimeoutMs: 6_000,
    });
    this.ended = this.#run().catch((error: unknown) => void recorder.unexpected.push(error as Error));
  }

  async #run(): Promise<void> {
    for (let producer = this.#connect(); ; ) {
      // The first transaction takes the place of the process before. What that left open holds up its records and offsets.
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

  /** Copies until something fails. Then its position is past records that do not count as copied, and it gives them up. */
  async #copyAll(producer: TransactionalProducer): Promise<ClientFailure | undefined> {
    this.#consumer.subscribe(this.#topic.name, {
      onAssigned: (partitions) =>
        this.history.assigned(partitions, this.#consumer.groupMetadata()?.memberEpoch),
      // It has nothing left to commit, so it does not learn whether they were still its own.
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
    // If its process is killed meanwhile, nobody records how the transaction ended.
    const isOver = this.#recorder.began(() => record('unknown'));
    let isAborted = false;
    const end = async () => {
      const unfilled = await this.#fill(producer, records, sends).then(() => undefined, clientErrorOf);
      const error = unfilled ?? (await commit(producer));
      isAborted = unfilled !== undefined || error?.code === 'TRANSACTION_FAILED';
      return error;
    };
    const ended = end();
    // From its first step on, since the offsets may count although others have the partitions by then.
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
        // The transaction fails with it.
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

  /** Others get its partitions, and have to wait for the offsets that its transaction may commit (KIP-447). */
  async #leave(): Promise<void> {
    await this.#consumer.unsubscribe();
    await this.client.sleep(this.random.exponential(LEFT_MS));
  }

  /** A decision that is told is committed, and its offsets with it. */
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

/** Asks again as long as nobody knows whether the transaction is committed. */
async function commit(producer: TransactionalProducer): Promise<ClientFailure | undefined> {
  for (;;) {
    const error = await producer.commit().then(() => undefined, clientErrorOf);
    if (error?.code !== 'TRANSACTION_UNFINISHED') return error;
  }
}
