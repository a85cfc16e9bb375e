/** Tests the client's transaction state machine against the coordinator's, over a lossy network. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  type ProducerIdentity,
  TransactionCore,
} from '../../../src/core/client/producer/transaction-core.ts';
import { addPartitions } from '../../../src/core/cluster/coordinator/transactions/add-to-transaction.ts';
import {
  complete,
  endTransaction,
} from '../../../src/core/cluster/coordinator/transactions/end-transaction.ts';
import { TRANSACTION_LIMITS } from '../../../src/core/cluster/coordinator/transactions/limits.ts';
import { initProducer } from '../../../src/core/cluster/coordinator/transactions/producers.ts';
import type { MetadataRecord } from '../../../src/core/cluster/metadata/records.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';
import { topicRecords } from '../cluster/coordinator/support/fakes.ts';

const ID = 'payments';
const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';

/** The outcome of a request, including all its retries. */
type Outcome = 'delivered' | 'requestLost' | 'responseLost';

class World {
  readonly core = new TransactionCore(ID);
  /** The numbers of the transactions that the client and the coordinator, respectively, consider committed. */
  readonly reported = new Set<number>();
  readonly decided = new Set<number>();
  isTakenOver = false;
  #image = EMPTY_IMAGE.apply(topicRecords('t', TOPIC, 1), 1);
  #number = 0;
  #hasRecords = false;
  /** The transactions whose records the next commit or abort will cover. There must be at most one. */
  readonly #undecided = new Set<number>();

  begin(outcome: Outcome): void {
    this.core.begin();
    this.#runSteps(outcome);
    this.#number++;
    this.#hasRecords = false;
  }

  send(outcome: Outcome): void {
    this.core.add();
    this.#hasRecords = true;
    const requested = { transactionalId: ID, ...this.core.producer, verifyOnly: false };
    const topics = [{ name: 't', partitions: [0] }];
    try {
      this.#exchange(outcome, () => {
        this.#apply(addPartitions(this.#image, { ...requested, topics }, 0));
        this.#undecided.add(this.#number);
      });
    } catch (error) {
      this.core.fail(error);
    }
  }

  commit(outcome: Outcome): void {
    this.core.commit();
    this.#runSteps(outcome);
    if (this.#hasRecords) this.reported.add(this.#number);
  }

  abort(outcome: Outcome): void {
    this.core.abort();
    this.#runSteps(outcome);
  }

  /** Starts another producer with the same transactional id, which fences this one. */
  takeOver(): void {
    this.#initialize();
    this.isTakenOver = true;
  }

  #runSteps(outcome: Outcome): void {
    for (let step = this.core.next(); step !== undefined; step = this.core.next()) {
      try {
        if (step === 'flush') this.core.done(step, undefined);
        else if (step === 'initialize')
          this.core.done(
            step,
            this.#exchange(outcome, () => this.#initialize()),
          );
        else {
          const committed = step === 'commit';
          this.core.done(
            step,
            this.#exchange(outcome, () => this.#end(committed)),
          );
        }
      } catch (error) {
        throw this.core.rejected(step, error);
      }
    }
  }

  #initialize(): ProducerIdentity {
    const request = { producerId: -1, producerEpoch: -1, transactionTimeoutMs: 1_000 };
    this.#undecided.clear();
    for (;;) {
      const producer = this.#apply(initProducer(this.#image, ID, request, 0, TRANSACTION_LIMITS));
      if (producer !== undefined) return producer;
    }
  }

  #end(committed: boolean): ProducerIdentity {
    const request = { transactionalId: ID, ...this.core.producer, committed };
    const decision = endTransaction(this.#image, request, true, 0);
    if (decision.records.length > 0) {
      if (committed) for (const each of this.#undecided) this.decided.add(each);
      this.#undecided.clear();
    }
    return this.#apply(decision);
  }

  #exchange<T>(outcome: Outcome, handle: () => T): T {
    if (outcome === 'requestLost') throw new KafkaError('REQUEST_TIMED_OUT');
    const result = handle();
    if (outcome === 'responseLost') throw new KafkaError('REQUEST_TIMED_OUT');
    return result;
  }

  /** Applies a coordinator decision and immediately completes its transaction markers. */
  #apply<T>({ records, reply }: { readonly records: readonly MetadataRecord[]; readonly reply: T }): T {
    const add = (more: readonly MetadataRecord[]) => {
      if (more.length > 0) this.#image = this.#image.apply(more, this.#image.index + 1);
    };
    add(records);
    const transaction = this.#image.transactions.get(ID);
    if (transaction) add(complete(transaction, 0));
    return reply;
  }
}

const FENCED = { code: 'TRANSACTION_FENCED', isTakenOver: true };

const CALLS = ['begin', 'send', 'commit', 'abort'] as const;
const calls = fc.array(
  fc.record({
    call: fc.constantFrom(...CALLS, 'send', 'commit', 'takeOver' as const),
    outcome: fc.constantFrom<Outcome>('delivered', 'delivered', 'delivered', 'requestLost', 'responseLost'),
  }),
  { minLength: 10, maxLength: 30 },
);

/** Makes a call, and returns the code of its error. */
function codeOf(call: () => void): string | undefined {
  try {
    call();
    return undefined;
  } catch (error) {
    return (error as KafkaError).code;
  }
}

test('client and coordinator agree on what was committed, and every error indicates how to recover', async () => {
  await fc.assert(
    fc.property(calls, (list) => {
      const world = new World();
      for (const { call, outcome } of list) codeOf(() => world[call](outcome));
      // Following the errors' advice must allow a new transaction, unless the producer was fenced.
      let code = codeOf(() => world.begin('delivered'));
      if (code === 'INVALID_STATE') code = codeOf(() => world.commit('delivered'));
      if (code === 'TRANSACTION_FAILED') code = codeOf(() => world.abort('delivered'));
      if (code !== undefined) expect({ code, isTakenOver: world.isTakenOver }).toEqual(FENCED);
      if (code === undefined) expect(world.reported).toEqual(world.decided);
      else expect([...world.reported].filter((each) => !world.decided.has(each))).toEqual([]);
    }),
    { numRuns: 1_000 },
  );
});

test('a confirmation that arrives after a cluster reset counts, and the next transaction gets a new id', () => {
  const core = new TransactionCore('tx');
  core.begin();
  core.done('initialize', { producerId: 1, producerEpoch: 0 });
  core.next();
  core.add();
  core.commit();
  core.done('flush', undefined);
  core.onClusterReset(new Error('reset'));
  core.done('commit', { producerId: 1, producerEpoch: 1 });
  expect(core.next()).toBeUndefined();
  core.begin();
  expect(core.next()).toBe('initialize');
});
