/**
 * A simulated cluster for the transaction coordinator, with producers of both protocol versions, partitions,
 * coordinator failovers and lost responses.
 */

import { GroupCoordinator } from '../../../../../src/core/cluster/coordinator/coordinator.ts';
import { TransactionCoordinator } from '../../../../../src/core/cluster/coordinator/transactions/coordinator.ts';
import type {
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '../../../../../src/core/cluster/coordinator/transactions/markers.ts';
import { ERROR_CODE, errorDefinition, KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import { PROTOCOL_VERSION } from '../../../../../src/core/protocol/protocol-version.ts';
import { FakeLog, FakeLogger, FakeTime, fakeRandom, topicRecords } from '../support/fakes.ts';

type Marker = WriteTxnMarkersRequest['markers'][number];

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const INPUT = 'AgICAgICAgICAgICAgICAg';
const PARTITIONS = 3;
const INPUT_PARTITIONS = 500;
const TIMEOUT_MS = 5_000;
const MARKER_TIMEOUT_MS = 500;

interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** A producer's latest epochs and open transaction in one partition. */
interface ProducerState {
  epoch: number;
  coordinatorEpoch: number;
  open: string | undefined;
}

/** Models the transaction state that a partition leader keeps. */
class Partition {
  readonly #producers = new Map<number, ProducerState>();
  /** The outcome of each transaction, by name: true if committed, false if aborted. */
  readonly outcomes = new Map<string, boolean>();

  get open(): string[] {
    return [...this.#producers.values()].flatMap(({ open }) => open ?? []);
  }

  isOpen({ producerId, producerEpoch }: Producer): boolean {
    const known = this.#producers.get(producerId);
    return known?.epoch === producerEpoch && known.open !== undefined;
  }

  append({ producerId, producerEpoch }: Producer, transaction: string): void {
    const known = this.#producers.get(producerId);
    if (known && producerEpoch < known.epoch) throw new KafkaError('INVALID_PRODUCER_EPOCH');
    if (known?.open !== undefined && known.open !== transaction)
      throw new Error(`${transaction} started while ${known.open} is still open`);
    const coordinatorEpoch = known?.coordinatorEpoch ?? -1;
    this.#producers.set(producerId, { epoch: producerEpoch, coordinatorEpoch, open: transaction });
  }

  end({ producerId, producerEpoch, coordinatorEpoch, transactionResult }: Marker): number {
    const known = this.#producers.get(producerId);
    if (known && producerEpoch < known.epoch) return ERROR_CODE.INVALID_PRODUCER_EPOCH;
    if (known && coordinatorEpoch < known.coordinatorEpoch) return ERROR_CODE.TRANSACTION_COORDINATOR_FENCED;
    if (known?.open !== undefined) this.outcomes.set(known.open, transactionResult);
    this.#producers.set(producerId, { epoch: producerEpoch, coordinatorEpoch, open: undefined });
    return ERROR_CODE.NONE;
  }
}

/** A producer's writes in one transaction and the outcome that it saw. */
interface Attempt {
  readonly name: string;
  readonly partitions: Set<number>;
  /** The partition of the input topic whose offset the transaction commits. */
  offset: number | undefined;
  /** The outcome of EndTxn, or undefined without a response. */
  committed: boolean | undefined;
}

export class TransactionWorld {
  readonly time = new FakeTime();
  readonly log = new FakeLog();
  readonly partitions = Array.from({ length: PARTITIONS }, () => new Partition());
  readonly attempts: Attempt[] = [];
  readonly problems: unknown[] = [];
  /** The fraction of responses that are lost. */
  loss = 0;
  readonly #random: () => number;
  readonly #groups: GroupCoordinator;
  #coordinator: TransactionCoordinator | undefined;
  #epoch = 1;

  constructor(random: () => number) {
    this.#random = random;
    const ports = { clock: this.time, timers: this.time, random: fakeRandom, logger: new FakeLogger() };
    this.#groups = new GroupCoordinator({ log: this.log, ...ports });
    void this.log.propose([
      { type: 'CatalogueLevel', level: PROTOCOL_VERSION },
      ...topicRecords('t', TOPIC, PARTITIONS),
      ...topicRecords('input', INPUT, INPUT_PARTITIONS),
    ]);
    this.log.auto = false;
    this.#commitNow();
    this.#lead();
  }

  get committedInputs(): ReadonlySet<number> {
    return new Set(this.log.committed.groups.get('g')?.offsets.get(INPUT)?.keys());
  }

  /** Replaces the coordinator. Some in-flight entries commit without the old coordinator knowing. */
  failOver(): void {
    this.#coordinator?.onNotLeader();
    this.log.lose(Math.floor(this.#random() * 3));
    this.#lead();
  }

  /** Runs a producer that restarts with the same transactional id whenever it is fenced. */
  async produce(transactionalId: string, isNew: boolean, transactions: number): Promise<void> {
    let producer: Producer | undefined;
    for (let i = 0; i < transactions; i++) {
      const name = `${transactionalId} ${this.attempts.length}`;
      const attempt: Attempt = { name, partitions: new Set(), offset: undefined, committed: undefined };
      try {
        producer ??= await this.#init(transactionalId);
        this.attempts.push(attempt);
        producer = await this.#transaction(transactionalId, producer, isNew, attempt);
      } catch (error) {
        if (!(error instanceof KafkaError)) this.problems.push(error);
        producer = undefined;
      }
      // Some producers crash and leave their transaction open.
      if (this.#random() < 0.1) producer = undefined;
    }
  }

  async #init(transactionalId: string): Promise<Producer> {
    const request = { transactionalId, transactionTimeoutMs: TIMEOUT_MS, producerId: -1, producerEpoch: -1 };
    const { errorCode, ...producer } = await this.#sendWithRetries(
      (coordinator) => coordinator.initProducer({ ...request, enable2Pc: false, keepPreparedTxn: false }),
      ({ errorCode }) => errorCode,
    );
    return producer;
  }

  async #transaction(
    transactionalId: string,
    producer: Producer,
    isNew: boolean,
    attempt: Attempt,
  ): Promise<Producer> {
    const { producerId, producerEpoch } = producer;
    const sender = { transactionalId, producerId, producerEpoch };
    for (let partition = 0; partition < PARTITIONS; partition++) {
      if (this.#random() < 0.4) continue;
      if (!isNew) await this.#add(sender, partition, false);
      // Before a transaction's first write, the partition leader adds or verifies the partition with the
      // coordinator.
      const leader = this.partitions[partition];
      if (!leader?.isOpen(producer)) await this.#add(sender, partition, !isNew);
      leader?.append(producer, attempt.name);
      attempt.partitions.add(partition);
      if (this.#random() < 0.05) throw new KafkaError('UNKNOWN_SERVER_ERROR', 'the producer died');
    }
    const groupId = 'g';
    if (this.#random() < 0.5 || attempt.partitions.size === 0) {
      if (!isNew)
        await this.#sendWithRetries(
          (coordinator) => coordinator.addOffsets({ ...sender, groupId }),
          ({ errorCode }) => errorCode,
        );
      const partitionIndex = this.attempts.indexOf(attempt);
      const offset = {
        partitionIndex,
        committedOffset: 1,
        committedLeaderEpoch: -1,
        committedMetadata: null,
      };
      const member = { generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null };
      const topics = [{ name: 'input', partitions: [offset] }];
      await this.#sendWithRetries(
        (coordinator) => coordinator.commitOffsets({ ...sender, groupId, ...member, topics }, isNew),
        (response) => response.topics[0]?.partitions[0]?.errorCode ?? -1,
      );
      attempt.offset = partitionIndex;
    }
    const committed = this.#random() < 0.7;
    const { errorCode, ...next } = await this.#sendWithRetries(
      (coordinator) => coordinator.end({ ...sender, committed }, isNew),
      ({ errorCode }) => errorCode,
    );
    attempt.committed = committed;
    return isNew ? next : producer;
  }

  async #add(
    sender: Producer & { transactionalId: string },
    partition: number,
    verifyOnly: boolean,
  ): Promise<void> {
    const topics = [{ name: 't', partitions: [partition] }];
    await this.#sendWithRetries(
      (coordinator) => coordinator.addPartitions({ transactions: [{ ...sender, verifyOnly, topics }] }),
      ({ errorCode, resultsByTransaction }) =>
        errorCode ||
        (resultsByTransaction[0]?.topicResults[0]?.resultsByPartition[0]?.partitionErrorCode ?? -1),
    );
  }

  /**
   * Retries a request until it succeeds or fails with a non-retriable error.
   * @throws KafkaError
   */
  async #sendWithRetries<Response>(
    send: (coordinator: TransactionCoordinator) => Promise<Response>,
    codeOf: (response: Response) => number,
  ): Promise<Response> {
    for (;;) {
      await this.#after(this.#random() * 20);
      const coordinator = this.#coordinator;
      if (!coordinator) throw new Error('there is no coordinator');
      const response = await send(coordinator);
      const isLost = this.#random() < this.loss;
      const { name, retriable } = errorDefinition(codeOf(response));
      if (isLost || retriable) continue;
      if (name === 'NONE') return response;
      throw new KafkaError(name);
    }
  }

  #lead(): void {
    const { time } = this;
    this.#coordinator = new TransactionCoordinator({
      log: this.log,
      groups: this.#groups,
      clock: time,
      timers: time,
      logger: new FakeLogger(),
      writeMarkers: (_, request) => this.#writeMarkers(request),
    });
    this.#coordinator.onLeader(this.#epoch++);
  }

  /** Writes markers, sometimes only after the coordinator's request has timed out. */
  async #writeMarkers({ markers }: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse> {
    const isSlow = this.#random() < this.loss;
    const written = this.#after(this.#random() * (isSlow ? 5_000 : 20)).then(() => ({
      markers: markers.map((marker) => ({
        producerId: marker.producerId,
        topics: marker.topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({
            partitionIndex,
            errorCode: this.partitions[partitionIndex]?.end(marker) ?? -1,
          })),
        })),
      })),
    }));
    const timedOut = this.#after(MARKER_TIMEOUT_MS).then(() => {
      throw new Error('no response');
    });
    return await Promise.race([written, timedOut]);
  }

  #after(ms: number): Promise<void> {
    return new Promise((resolve) => void this.time.set(ms, resolve));
  }

  #commitNow(): void {
    this.log.commit();
    this.time.set(5, () => this.#commitNow());
  }
}
