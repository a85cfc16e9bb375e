/**
 * Aborts hanging transactions: those still open in a partition although the coordinator has completed them.
 * They would block `read_committed` consumers forever (KIP-664). A transaction hangs if its marker is lost
 * with the tail of the log, after a power failure with `flush=os` or after an unclean election.
 */

import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Counter, Logger, Meter, Timer, Timers } from '../../../platform/ports.ts';
import type { Api } from '../../../protocol/api.ts';
import { ERROR_CODE, errorDefinition } from '../../../protocol/errors/errors.ts';
import {
  DescribeTransactions,
  type DescribeTransactionsResponse,
} from '../../../protocol/messages/describe-transactions.ts';
import { ListTransactions } from '../../../protocol/messages/list-transactions.ts';
import { isMirroredProducerId } from '../../../protocol/records/producer-id-ranges.ts';
import type { Partition } from '../../../storage/replication/partition.ts';
import type { PartitionLeader } from '../../../storage/replication/partition-leader.ts';
import type { ReplicaManager } from '../../../storage/replication/replica-manager.ts';
import { BROKER_METRICS } from '../metrics.ts';

const CHECK_INTERVAL_MS = 10_000;
/** A transaction without a new record for this long is checked with the coordinator. */
const SILENT_MS = 10_000;
const REPLICATION_MS_MAX = 2_000;

export interface HangingTransactionsOptions {
  readonly replicas: Pick<ReplicaManager, 'partitions' | 'writeMarker'>;
  /** Sends a request to the transaction coordinator, without retrying. */
  send<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}

type ProducerEntry = ReturnType<PartitionLeader['describeProducers']>[number];

/** An open transaction in a partition that this broker leads. */
interface OpenTransaction {
  readonly partition: Partition;
  readonly entry: ProducerEntry;
}

type Described = DescribeTransactionsResponse['transactionStates'][number];

export class HangingTransactions {
  readonly #options: HangingTransactionsOptions;
  readonly #ended: Counter;
  #timer: Timer | undefined;

  constructor(options: HangingTransactionsOptions) {
    this.#options = options;
    this.#ended = (options.meter ?? silentMeter).counter(BROKER_METRICS.hangingTransactions);
  }

  start(): void {
    const { timers, logger } = this.#options;
    this.#timer = timers.set(CHECK_INTERVAL_MS, () => {
      this.start();
      this.#check().catch((error: unknown) =>
        logger.debug({ error }, 'Could not check open transactions with the coordinator'),
      );
    });
  }

  close(): void {
    if (this.#timer) this.#options.timers.clear(this.#timer);
  }

  async #check(): Promise<void> {
    const silent = this.#silent();
    if (silent.length === 0) return;
    const known = await this.#describe([...new Set(silent.map(({ entry }) => entry.producerId))]);
    for (const open of silent) if (!isInProgress(open, known.get(open.entry.producerId))) this.#abort(open);
  }

  /** Mirrored transactions are left out: their source decides them, or a promotion aborts them. */
  #silent(): OpenTransaction[] {
    const { replicas, clock } = this.#options;
    const nowMs = clock.wallMs();
    // A wrong clock may have dated an append in the future. The coordinator decides, so asking early is harmless.
    const isSilent = (lastAppendMs: number) => Math.abs(nowMs - lastAppendMs) > SILENT_MS;
    return replicas.partitions().flatMap((partition) => {
      const { led, log } = partition;
      if (!led || !log || log.lastStableOffset === log.highWatermark) return [];
      return led
        .describeProducers()
        .filter(({ txnStartOffset, lastAppendMs }) => txnStartOffset >= 0 && isSilent(lastAppendMs))
        .filter(({ producerId }) => !isMirroredProducerId(producerId))
        .map((entry) => ({ partition, entry }));
    });
  }

  /** Returns the coordinator's transaction states by producer id. */
  async #describe(producerIdFilters: number[]): Promise<ReadonlyMap<number, Described>> {
    const { send } = this.#options;
    const filters = { stateFilters: [], durationFilter: -1, transactionalIdPattern: null };
    const listed = await send(ListTransactions, { producerIdFilters, ...filters });
    const transactionalIds = listed.transactionStates.map(({ transactionalId }) => transactionalId);
    const { transactionStates } = await send(DescribeTransactions, { transactionalIds });
    const rejection = [listed, ...transactionStates].find(({ errorCode }) => errorCode !== ERROR_CODE.NONE);
    if (rejection) throw new Error(errorDefinition(rejection.errorCode).name);
    return new Map(transactionStates.map((described) => [described.producerId, described]));
  }

  #abort({ partition, entry }: OpenTransaction): void {
    // Do not abort if the producer's state changed while the coordinator was queried. The producer has then
    // written again or a marker has arrived, so the transaction may no longer be hanging.
    if (!partition.led?.describeProducers().includes(entry)) return;
    const { topicId, partition: index } = partition;
    const { producerId, epoch: producerEpoch, txnStartOffset, coordinatorEpoch } = entry;
    const ids = { topicId, partition: index, producerId, producerEpoch, txnStartOffset };
    this.#options.logger.warn(
      ids,
      'Aborting a hanging transaction that its coordinator has already completed',
    );
    this.#ended.add();
    const marker = { producerId, producerEpoch, isCommit: false, transactionVersion: 0 };
    const coordinator = { coordinatorEpoch: Math.max(coordinatorEpoch, 0) };
    void this.#options.replicas.writeMarker(
      topicId,
      index,
      { ...marker, ...coordinator },
      REPLICATION_MS_MAX,
    );
  }
}

/** True if a marker is still to be written: the transaction is ongoing, or is being committed or aborted. */
function isInProgress({ partition, entry }: OpenTransaction, described: Described | undefined): boolean {
  if (!described) return false;
  const { transactionState, producerEpoch, topics } = described;
  const takesPart = topics.some(
    ({ topic, partitions }) =>
      topic === partition.assignment.topicName && partitions.includes(partition.partition),
  );
  return takesPart && (transactionState !== 'Ongoing' || producerEpoch === entry.epoch);
}
