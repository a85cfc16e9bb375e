/**
 * Reads and writes marks. Admin requests cannot be made conditional, so the runs of a cluster take turns under one lock.
 * All runs share a transactional id, and fencing makes each write a compare-and-swap on that lock.
 */

import type { OdradekClient } from '../../client/index.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { ensureTopic } from '../../core/client/ensure-topic.ts';
import { string } from '../../core/client/serde.ts';
import { asError } from '../../core/platform/as-error.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { uuidFrom } from '../../core/protocol/bytes/uuid.ts';
import { LOCK_KEY, MARKS_TOPIC, type Mark, parseMark } from './mark.ts';
import { ApplyError } from './types.ts';

/** A lock whose record has not changed for this long is taken over. The waiter measures that, so clocks may differ. */
const LEASE_MS = 30_000;
const RENEW_MS = 5_000;
const POLL_MS = 200;
const SWAP_ATTEMPTS = 20;
const MARK_BYTES_MAX = 8 * 2 ** 20;
const CONFIGS = {
  'cleanup.policy': 'compact',
  'max.message.bytes': MARK_BYTES_MAX,
  'segment.bytes': 2 * MARK_BYTES_MAX,
};

type Ports = Pick<Cluster['runtime'], 'clock' | 'timers' | 'random'>;
type Records = Readonly<Record<string, string | null>>;

/** The topic must exist. @throws ApplyError `INVALID_MARK`, because an unreadable mark may own any name */
export async function readMarks(client: OdradekClient, signal: AbortSignal | undefined): Promise<Mark[]> {
  const table = client.table(MARKS_TOPIC, { value: string });
  try {
    await table.untilReady({ signal, timeoutMs: LEASE_MS });
    return [...table].flatMap(([key, text]) => {
      try {
        return key === LOCK_KEY ? [] : parseMark(text);
      } catch (cause) {
        const message = `the record ${JSON.stringify(key)} of the topic ${MARKS_TOPIC} cannot be read: ${asError(cause).message}. If apply did not write it, delete it with a tombstone`;
        throw new ApplyError('INVALID_MARK', message, { cause });
      }
    });
  } finally {
    table.close();
  }
}

/** The lock of one run, and the only way to write a mark. */
export class MarkLock {
  readonly #client: OdradekClient;
  readonly #runtime: Ports;
  readonly #run: string;
  readonly #ended = new AbortController();
  #writes: Promise<unknown> = Promise.resolve();
  #renewals = 0;
  #renewedMs = 0;

  constructor(client: OdradekClient, runtime: Ports = client.internalCluster().runtime) {
    this.#client = client;
    this.#runtime = runtime;
    this.#run = uuidFrom(this.#runtime.random.bytes(16));
  }

  /** Aborts when the lock is lost or released. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Waits for the lock, and then renews it until `release`. */
  async acquire(onWait?: (text: string) => void, signal?: AbortSignal): Promise<void> {
    const { clock, timers } = this.#runtime;
    await ensureTopic(this.#client, MARKS_TOPIC, 'toWrite', CONFIGS, 1);
    await this.#client.internalCluster().topic(MARKS_TOPIC, clock.monotonicMs() + LEASE_MS);
    let seen: string | undefined;
    for (let sinceMs = 0; ; await sleep(timers, POLL_MS, signal)) {
      const holder = await this.#holder(signal);
      if (holder !== seen) {
        if (seen === undefined)
          onWait?.(
            `Waiting for another run of apply. If it was killed, its lock expires in ${LEASE_MS / 1000} s.`,
          );
        [seen, sinceMs] = [holder, clock.monotonicMs()];
      }
      const isFree = holder === undefined || clock.monotonicMs() - sinceMs >= LEASE_MS;
      if (isFree && (await this.#swap((current) => current === holder || this.#isOwn(current), {}))) break;
    }
    this.#keepAlive().catch((error: unknown) => this.#ended.abort(error));
  }

  /** Call it before each change, because the process may have been suspended. @throws ApplyError `LOCK_LOST` */
  async check(): Promise<void> {
    this.signal.throwIfAborted();
    if (this.#runtime.clock.monotonicMs() - this.#renewedMs > 2 * RENEW_MS) await this.write({});
  }

  /** Writes records, and renews the lock. @throws ApplyError `LOCK_LOST` */
  async write(records: Records): Promise<void> {
    const swapped = this.#writes.then(() => this.#swap((current) => this.#isOwn(current), records));
    this.#writes = swapped.catch(() => {});
    if (!(await swapped))
      throw new ApplyError(
        'LOCK_LOST',
        `another run has taken over, because this one was silent for ${LEASE_MS / 1000} s; apply again`,
      );
  }

  /** Never fails, because a lock that stays behind expires. */
  async release(): Promise<void> {
    this.#ended.abort();
    await this.write({ [LOCK_KEY]: null }).catch(() => {});
  }

  async #keepAlive(): Promise<void> {
    for (;;) {
      await sleep(this.#runtime.timers, RENEW_MS, this.signal);
      if (this.signal.aborted) return;
      await this.write({});
    }
  }

  #isOwn(holder: string | undefined): boolean {
    return holder?.includes(this.#run) ?? false;
  }

  async #holder(signal?: AbortSignal): Promise<string | undefined> {
    return (await this.#client.get(MARKS_TOPIC, LOCK_KEY, { value: string, signal }))?.value;
  }

  async #swap(accepts: (holder: string | undefined) => boolean, records: Records): Promise<boolean> {
    const { clock, timers, random } = this.#runtime;
    const startMs = clock.monotonicMs();
    const lock = JSON.stringify({ run: this.#run, renewals: this.#renewals++ });
    for (let attempt = 1; ; attempt++) {
      const producer = this.#client.producer({
        transactionalId: MARKS_TOPIC,
        transactionTimeoutMs: LEASE_MS,
        requestBytesMax: MARK_BYTES_MAX,
        lingerMs: 0,
      });
      try {
        const isAccepted = await producer.transaction(
          async (tx) => {
            const send = (key: string, value: string | null) =>
              tx.send({ topic: MARKS_TOPIC, partition: 0, key, value });
            // This tombstone follows the marker of the previous transaction, so the lookup sees its outcome.
            await send('#fence', null);
            if (!accepts(await this.#holder())) return false;
            await Promise.all(
              Object.entries({ [LOCK_KEY]: lock, ...records }).map(([key, value]) => send(key, value)),
            );
            return true;
          },
          { timeoutMs: LEASE_MS },
        );
        if (isAccepted) this.#renewedMs = startMs;
        return isAccepted;
      } catch (error) {
        if (!isContention(error) || attempt === SWAP_ATTEMPTS) throw error;
      } finally {
        await producer.close({ timeoutMs: RENEW_MS });
      }
      // Two runs that retried in step would fence each other forever.
      await sleep(timers, Math.ceil((attempt * POLL_MS * random.bytes(1)[0]) / 256));
    }
  }
}

const isContention = (error: unknown): boolean =>
  error instanceof Error &&
  (('code' in error && /FENCED|INVALID_PRODUCER_EPOCH|OUTCOME_UNKNOWN/.test(String(error.code))) ||
    isContention(error.cause));
