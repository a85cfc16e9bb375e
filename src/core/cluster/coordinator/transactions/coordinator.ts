/**
 * The transaction coordinator, which runs on the active controller. Its logic is in pure functions:
 * `producers.ts` allocates ids and epochs, `add-to-transaction.ts` adds partitions and groups, and
 * `end-transaction.ts` commits and aborts. This shell writes their records to the metadata log, responds once
 * they are committed, and sends transaction markers to the partition leaders (`markers.ts`).
 */

import type { Isolation } from '../../../platform/isolation.ts';
import { withDefaults } from '../../../platform/live-options.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Counter, Logger, Meter, Timers } from '../../../platform/ports.ts';
import { isTimeAgreed } from '../../../platform/time/agreed-time.ts';
import { StoredDates } from '../../../platform/time/stored-dates.ts';
import type { Api, RequestOf, ResponseOf } from '../../../protocol/api.ts';
import { codeOf, ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import { AddOffsetsToTxn } from '../../../protocol/messages/add-offsets-to-txn.ts';
import { AddPartitionsToTxn } from '../../../protocol/messages/add-partitions-to-txn.ts';
import { DescribeTransactions } from '../../../protocol/messages/describe-transactions.ts';
import { EndTxn } from '../../../protocol/messages/end-txn.ts';
import { InitProducerId } from '../../../protocol/messages/init-producer-id.ts';
import { ListTransactions } from '../../../protocol/messages/list-transactions.ts';
import { TxnOffsetCommit } from '../../../protocol/messages/txn-offset-commit.ts';
import { transactionsIn } from '../../metadata/frozen-changes.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { Leadership } from '../../metadata/leadership.ts';
import type { MetadataRecord } from '../../metadata/records.ts';
import type { GroupCoordinator } from '../coordinator.ts';
import type { Decision } from '../decision.ts';
import { GroupLog, type MetadataLog } from '../group-log.ts';
import { FailureReporter } from '../limit-errors.ts';
import { SteppedJobs } from '../stepped-jobs.ts';
import { sampleTransactions } from '../usage.ts';
import { addGroup, addPartitions, checkGroup } from './add-to-transaction.ts';
import { describeTransaction, listTransactions } from './describe.ts';
import { abortByForce, complete, endTransaction, overdue } from './end-transaction.ts';
import { IdleIds } from './idle-ids.ts';
import { TRANSACTION_LIMITS, type TransactionLimits } from './limits.ts';
import {
  type MarkerRequest,
  Markers,
  type WriteTxnMarkersRequest,
  type WriteTxnMarkersResponse,
} from './markers.ts';
import { TRANSACTION_METRICS } from './metrics.ts';
import { initProducer } from './producers.ts';
import { checkHolder, isPrepared, producerOf } from './transaction.ts';

/** `holder` is the principal to which the request's producer id must belong, or null if it may use any. */
type Handles<A> = (request: RequestOf<A>, holder?: string | null) => Promise<ResponseOf<A>>;

export interface TransactionCoordinatorOptions {
  readonly log: MetadataLog;
  /** The group coordinator, which validates transactional offset commits against group membership. */
  readonly groups: Pick<GroupCoordinator, 'decideTransactionalCommit'>;
  /** Sends WriteTxnMarkers to a partition leader. Rejects if there is no response within the timeout. */
  readonly writeMarkers: (
    leaderId: number,
    request: WriteTxnMarkersRequest,
    timeoutMs: number,
  ) => Promise<WriteTxnMarkersResponse>;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly isolation?: Isolation;
  readonly limits?: Partial<TransactionLimits>;
}

/** The transaction coordinator's state for one Raft term. It is discarded when leadership is lost. */
interface Term {
  readonly log: GroupLog;
  readonly markers: Markers;
  readonly idleIds: IdleIds;
  readonly dates: StoredDates;
  /**
   * The callbacks that resume requests waiting for the previous transaction's markers, keyed by transactional
   * id.
   */
  readonly waiting: Map<string, Set<() => void>>;
  nextCheckMs: number;
  /** The number of running calls of `withMarkersPaused`. */
  pauses: number;
}

type Outcome = 'committed' | 'aborted' | 'forced';

/** Unless this node is the active controller, every request fails with NOT_COORDINATOR. */
export class TransactionCoordinator {
  readonly #options: TransactionCoordinatorOptions;
  readonly #limits: TransactionLimits;
  readonly #ended: Readonly<Record<Outcome, Counter>>;
  readonly #evicted: Counter;
  readonly #failures: FailureReporter;
  readonly #listings: SteppedJobs;
  readonly #leadership: Leadership<Term>;

  constructor(options: TransactionCoordinatorOptions) {
    this.#options = options;
    this.#limits = withDefaults(TRANSACTION_LIMITS, options.limits);
    const meter = options.meter ?? silentMeter;
    const counter = (outcome: Outcome) => meter.counter(TRANSACTION_METRICS.ended, outcome);
    this.#ended = { committed: counter('committed'), aborted: counter('aborted'), forced: counter('forced') };
    this.#evicted = meter.counter(TRANSACTION_METRICS.evicted);
    this.#listings = new SteppedJobs(options.timers);
    this.#failures = new FailureReporter(options);
    this.#leadership = new Leadership({
      timers: options.timers,
      notLeaderError: 'NOT_COORDINATOR',
      isolation: options.isolation,
      tickMs: this.#limits.markerRetryIntervalMs,
      onTick: (term) => this.#tick(term),
      onTickError: (error) => this.#reportFailure(error, {}),
      onStop: (term) => {
        for (const waiting of term.waiting.values()) for (const resume of waiting) resume();
      },
    });
    meter.onScrape((sample) => {
      const { term } = this.#leadership;
      if (term) sampleTransactions(term.log.image(), this.#limits, sample);
    });
  }

  /** Activates the coordinator and resumes writing the markers that the previous coordinator left unfinished. */
  onLeader(epoch: number): void {
    this.#leadership.start(() => this.#createTerm(epoch));
  }

  #createTerm(epoch: number): Term {
    const term: Term = {
      log: new GroupLog(this.#options.log, 0),
      markers: new Markers(epoch, this.#limits.markerRetryIntervalMs),
      idleIds: new IdleIds(this.#limits),
      dates: new StoredDates(this.#options.clock),
      waiting: new Map(),
      nextCheckMs: 0,
      pauses: 0,
    };
    const { transactions, openTransactions } = term.log.image();
    for (const transaction of openTransactions.values())
      if (isPrepared(transaction)) term.markers.add(transaction);
    this.#options.logger.info(
      { transactionalIds: transactions.size, unfinished: term.markers.size },
      'Transaction coordinator took over',
    );
    return term;
  }

  /** Deactivates the coordinator after a loss of leadership or at shutdown. Safe to call at any time. */
  onNotLeader(): void {
    this.#leadership.stop();
  }

  /**
   * Handles InitProducerId for a transactional producer.
   * @param owner The principal whose limit on transactional ids applies if the id is new
   */
  initProducer(
    request: RequestOf<typeof InitProducerId>,
    owner: string | null = null,
    holder: string | null = null,
  ): Promise<ResponseOf<typeof InitProducerId>> {
    return this.#handle(InitProducerId, request, async (term) => {
      const transactionalId = request.transactionalId ?? '';
      let evicted: string[] = [];
      const producer = await this.#execute(term, transactionalId, (image, wallMs) => {
        const decision = initProducer(image, transactionalId, request, wallMs, this.#limits, owner, holder);
        if (decision.reply === undefined)
          this.#onForced(image, transactionalId, 'another producer took over');
        if (image.transactions.has(transactionalId)) return decision;
        const removals = term.idleIds.makeRoom(image, transactionalId, owner);
        evicted = removals.map((removal) => removal.transactionalId);
        return { records: [...removals, ...decision.records], reply: decision.reply };
      });
      this.#evicted.add(evicted.length);
      this.#options.logger.info(
        { transactionalId, ...producer, ...(evicted.length > 0 && { evicted }) },
        'Transactional producer initialized',
      );
      return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, ...producer };
    });
  }

  /** Handles AddPartitionsToTxn. Each transaction in the request succeeds or fails independently. */
  readonly addPartitions: Handles<typeof AddPartitionsToTxn> = (request, holder = null) =>
    this.#handle(AddPartitionsToTxn, request, async (term) => {
      const resultsByTransaction = await Promise.all(
        request.transactions.map(async (requested) => {
          const { transactionalId, topics } = requested;
          const topicResults = await this.#execute(term, transactionalId, (image, wallMs) => {
            checkHolder(image, transactionalId, holder);
            return addPartitions(image, requested, wallMs);
          }).catch((error: unknown) => {
            this.#reportFailure(error, { api: AddPartitionsToTxn.name, transactionalId });
            const partitionErrorCode = codeOf(error);
            return topics.map(({ name, partitions }) => ({
              name,
              resultsByPartition: partitions.map((partitionIndex) => ({
                partitionIndex,
                partitionErrorCode,
              })),
            }));
          });
          return { transactionalId, topicResults };
        }),
      );
      return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, resultsByTransaction };
    });

  readonly addOffsets: Handles<typeof AddOffsetsToTxn> = (request, holder = null) =>
    this.#handle(AddOffsetsToTxn, request, async (term) => {
      await this.#execute(term, request.transactionalId, (image, wallMs) => {
        checkHolder(image, request.transactionalId, holder);
        return { records: addGroup(image, request, wallMs), reply: null };
      });
      return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE };
    });

  /**
   * Handles TxnOffsetCommit by storing offsets that take effect when the transaction commits.
   * @param addsGroup True to add the group implicitly, for clients that skip AddOffsetsToTxn (KIP-890)
   * @param owner The principal whose limit on groups applies if the group is new
   */
  commitOffsets(
    request: RequestOf<typeof TxnOffsetCommit>,
    addsGroup: boolean,
    owner: string | null = null,
    holder: string | null = null,
  ): Promise<ResponseOf<typeof TxnOffsetCommit>> {
    const { transactionalId, groupId } = request;
    return this.#handle(TxnOffsetCommit, request, (term) =>
      this.#execute(term, transactionalId, (image, wallMs) => {
        checkHolder(image, transactionalId, holder);
        const joined = addsGroup ? addGroup(image, request, wallMs) : checkGroup(image, request);
        const { created, commits, response } = this.#options.groups.decideTransactionalCommit(
          image,
          request,
          owner,
        );
        const topics = response.topics.map((topic) => ({ name: '', ...topic }));
        const reply = { ...response, topics };
        if (commits.length === 0) return { records: [], reply };
        const offsets = { type: 'PendingOffsets', groupId, transactionalId, commits } as const;
        return { records: [...created, ...joined, offsets], reply };
      }),
    );
  }

  /**
   * Handles EndTxn, which commits or aborts a transaction.
   * @param raisesEpoch True for clients that adopt the producer id and epoch in the response (KIP-890)
   */
  end(
    request: RequestOf<typeof EndTxn>,
    raisesEpoch: boolean,
    holder: string | null = null,
  ): Promise<ResponseOf<typeof EndTxn>> {
    const { transactionalId, committed } = request;
    return this.#handle(EndTxn, request, async (term) => {
      const producer = await this.#execute(term, transactionalId, (image, wallMs) => {
        checkHolder(image, transactionalId, holder);
        const decision = endTransaction(image, request, raisesEpoch, wallMs);
        if (decision.records.length > 0) this.#ended[committed ? 'committed' : 'aborted'].add();
        return decision;
      });
      return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, ...producer };
    });
  }

  readonly list: Handles<typeof ListTransactions> = (request) =>
    this.#handle(ListTransactions, request, async ({ log }) =>
      this.#listings.run(
        listTransactions(await log.read(), request, this.#options.clock.wallMs(), this.#limits),
      ),
    );

  readonly describe: Handles<typeof DescribeTransactions> = (request) =>
    this.#handle(DescribeTransactions, request, async ({ log }) => {
      const image = await log.read();
      const transactionStates = request.transactionalIds.map((id) => describeTransaction(image, id));
      return { throttleTimeMs: 0, transactionStates };
    });

  /**
   * Sends no markers and completes no transaction until `work` settles, for the cut of a backup. Producers can
   * still commit, but their next transaction waits. Rejects if the coordinator was replaced meanwhile.
   */
  async withMarkersPaused<T>(work: () => Promise<T>): Promise<T> {
    const term = this.#leadership.requireTerm();
    term.pauses++;
    try {
      return await work();
    } finally {
      term.pauses--;
      this.#leadership.checkCurrent(term);
      this.#writeMarkers(term);
      this.#finish(term);
    }
  }

  /** Runs a request handler if the coordinator is active and the feature level supports transactions. */
  #handle<Request extends object, Response>(
    api: Api<Request, Response>,
    request: Request,
    run: (term: Term) => Promise<Response>,
  ): Promise<Response> {
    const runIfSupported = (term: Term) => {
      requireLevel(term.log.image(), FEATURE_LEVEL.transactions, 'transactions require', {
        code: 'COORDINATOR_NOT_AVAILABLE',
      });
      return run(term);
    };
    return this.#leadership.respond(api, request, runIfSupported, (error) => {
      const { transactionalId }: { transactionalId?: unknown } = request;
      this.#reportFailure(error, { api: api.name, transactionalId });
    });
  }

  /**
   * Runs `decide` and returns its reply once the records are committed. If markers of the id's previous
   * transaction are outstanding, waits up to `markerWaitMs` for them and runs `decide` again.
   */
  async #execute<Reply>(
    term: Term,
    transactionalId: string,
    decide: (image: MetadataImage, wallMs: number) => Decision<Reply | undefined>,
  ): Promise<Reply> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + this.#limits.markerWaitMs;
    for (;;) {
      let unfinished = new KafkaError('CONCURRENT_TRANSACTIONS');
      try {
        const { records, reply } = decide(term.log.image(), clock.wallMs());
        await this.#append(term, transactionalId, records);
        if (reply !== undefined) return reply;
      } catch (error) {
        if (!(error instanceof KafkaError) || error.code !== unfinished.code) throw error;
        unfinished = error;
      }
      const leftMs = deadlineMs - clock.monotonicMs();
      if (leftMs <= 0) throw unfinished;
      await this.#untilFinished(term, transactionalId, leftMs);
    }
  }

  /**
   * Appends records. If they commit or abort a transaction, sends its markers once the records are committed.
   */
  async #append(term: Term, transactionalId: string, records: readonly MetadataRecord[]): Promise<void> {
    await term.log.append([transactionalId], records);
    this.#leadership.checkCurrent(term);
    if (!records.some((record) => record.type === 'Transaction' && record.marker !== null)) return;
    this.#queueMarkers(term, transactionalId);
    this.#writeMarkers(term);
  }

  #queueMarkers(term: Term, transactionalId: string): void {
    const transaction = term.log.image().transactions.get(transactionalId);
    if (transaction && isPrepared(transaction)) term.markers.add(transaction);
  }

  #writeMarkers(term: Term): void {
    if (term.pauses > 0) return;
    const { clock, logger, writeMarkers } = this.#options;
    const onResponse = (request: MarkerRequest, response?: WriteTxnMarkersResponse) => {
      if (!this.#leadership.isCurrent(term)) return;
      term.markers.onResponse(request, response, term.log.image(), clock.monotonicMs());
      this.#finish(term);
    };
    for (const request of term.markers.take(term.log.image(), clock.monotonicMs())) {
      const { leaderId, body } = request;
      writeMarkers(leaderId, body, this.#limits.markerTimeoutMs).then(
        (response) => onResponse(request, response),
        (error: unknown) => {
          logger.debug({ leaderId, markers: body.markers.length, error }, 'Markers were not written');
          onResponse(request);
        },
      );
    }
  }

  /**
   * Completes each transaction whose markers are all written, and resumes the requests waiting for its
   * completion.
   */
  #finish(term: Term): void {
    if (term.pauses > 0) return;
    const { clock, logger } = this.#options;
    for (const { transactionalId } of term.markers.finished(term.log.image())) {
      const transaction = term.log.image().transactions.get(transactionalId);
      if (!transaction || !isPrepared(transaction)) continue;
      // Wake the requests that were waiting for this transaction to complete, without waiting for the append
      // below to commit. They run just after that append, so their records can be written to disk together
      // with it.
      for (const resume of term.waiting.get(transactionalId) ?? []) resume();
      term.log.append([transactionalId], complete(transaction, clock.wallMs())).catch((error: unknown) => {
        logger.debug({ transactionalId, error }, 'The end of a transaction was not committed');
        // The next tick sends them. Both the rejection and the markers of this node's own partitions can settle
        // without I/O, so an immediate retry would block the event loop indefinitely.
        if (this.#leadership.isCurrent(term)) this.#queueMarkers(term, transactionalId);
      });
    }
  }

  #untilFinished(term: Term, transactionalId: string, timeoutMs: number): Promise<void> {
    const { timers } = this.#options;
    const waiting = term.waiting.get(transactionalId) ?? new Set();
    term.waiting.set(transactionalId, waiting);
    return new Promise((resolve) => {
      const resume = () => {
        timers.clear(timer);
        waiting.delete(resume);
        if (waiting.size === 0) term.waiting.delete(transactionalId);
        resolve();
      };
      const timer = timers.set(timeoutMs, resume);
      waiting.add(resume);
    });
  }

  #tick(term: Term): void {
    const { clock } = this.#options;
    if (term.markers.size > 0) {
      this.#writeMarkers(term);
      // Check for completed transactions even though no WriteTxnMarkers response has arrived. A transaction
      // is also complete if the topics that still needed its markers have been deleted.
      this.#finish(term);
    }
    const isDue = clock.monotonicMs() >= term.nextCheckMs;
    const isAgreed = isTimeAgreed(clock);
    if (isDue) {
      term.nextCheckMs = clock.monotonicMs() + this.#limits.transactionCheckIntervalMs;
      if (isAgreed) this.#abortOverdue(term);
      this.#abortFrozen(term);
    }
    if (isAgreed && (isDue || term.idleIds.isScanning)) this.#removeExpired(term);
  }

  #abortOverdue(term: Term): void {
    const image = term.log.image();
    const wallMs = this.#options.clock.wallMs();
    for (const transaction of overdue(image, wallMs, term.dates.at(wallMs))) {
      const { transactionalId } = transaction;
      this.#onForced(image, transactionalId, 'it was open for longer than transaction.timeout.ms');
      this.#appendInBackground(term, transactionalId, abortByForce(transaction, wallMs));
    }
  }

  /** A frozen topic takes no more records, so its open transactions could only time out. */
  #abortFrozen(term: Term): void {
    const image = term.log.image();
    for (const freeze of image.freezes.values())
      for (const transaction of transactionsIn(image, freeze).filter(({ state }) => state === 'Ongoing')) {
        const { transactionalId } = transaction;
        this.#onForced(image, transactionalId, 'a planned switch has frozen its topics');
        // With its old epoch on record, the producer can abort too, and continue if the switch is cancelled.
        const records = abortByForce(transaction, this.#options.clock.wallMs(), producerOf(transaction));
        this.#appendInBackground(term, transactionalId, records);
      }
  }

  #removeExpired(term: Term): void {
    const wallMs = this.#options.clock.wallMs();
    const removals = term.idleIds.step(term.log.image(), wallMs, term.dates.at(wallMs));
    if (removals.length === 0) return;
    const transactionalIds = removals.map(({ transactionalId }) => transactionalId);
    term.log
      .append(transactionalIds, removals)
      .catch((error: unknown) => this.#reportFailure(error, { removals: removals.length }));
  }

  /**
   * Appends records to the metadata log without waiting for the commit. If leadership is lost first, the next
   * coordinator makes the same change.
   */
  #appendInBackground(term: Term, transactionalId: string, records: readonly MetadataRecord[]): void {
    this.#append(term, transactionalId, records).catch((error: unknown) =>
      this.#reportFailure(error, { transactionalId }),
    );
  }

  #onForced(image: MetadataImage, transactionalId: string, reason: string): void {
    const { producerId, producerEpoch, timeoutMs, startedMs } = image.transactions.get(transactionalId) ?? {};
    this.#ended.forced.add();
    this.#options.logger.info(
      { transactionalId, producerId, producerEpoch, timeoutMs, startedMs, reason },
      'Aborted an open transaction and fenced its producer',
    );
  }

  #reportFailure(error: unknown, ids: object): void {
    this.#failures.report(error, ids, 'Transaction request rejected');
  }
}
