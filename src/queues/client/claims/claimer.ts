/** The part of a worker that claims the jobs that BullMQ has added, and keeps their locks. */

import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import { closedError, isRetriable } from '../../../core/client/errors.ts';
import { Alarm, ChangeSignal } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { atMost } from '../../../core/platform/time/retry.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { ClaimableJobView } from '../../protocol/job-calls.ts';
import { IDLE_WAIT_MS_MAX, JOB_CALL_LIMITS } from '../../protocol/messages/job-calls.ts';
import { idleBackoffFactor } from '../share/crowd.ts';
import type { JobHandler, WorkerOptions } from '../types.ts';
import { ClaimClient, type ClaimSession } from './claim-client.ts';
import { ClaimReporter, type ClaimReporterHost } from './claim-reporter.ts';

const LOCK_MS = 30_000;
/** As for any tracked job, a running job learns of its cancellation within this time. */
const RENEWAL_MS = 500;
const UPKEEP_MS = 10_000;
const RETRY_MS = 1_000;
/** BullMQ's default: a job fails once it has lost its worker more often. */
const STALLS_MAX = 1;
const CLAIMS_MAX = 1_000;
const CLIENT_NAME = 'odradek';

export interface ClaimerHost<V, R> extends ClaimReporterHost<V, R> {
  /** False while the worker is paused or closing, or its page is left. */
  readonly isActive: boolean;
  readonly hasFreeSlot: boolean;
  newLease(): string;
  /** Fills the free slots. */
  wake(): void;
  /** Reports the error of an operation that is going to be retried. */
  onFailure(error: Error): void;
}

export class Claimer<V, R> {
  /** The number of claims in flight. Each occupies a slot. */
  claiming = 0;
  /** The attempts whose handler has not returned. */
  readonly running = new Set<ClaimReporter<V, R>>();
  readonly #host: ClaimerHost<V, R>;
  readonly #handler: JobHandler<V, R>;
  readonly #timeoutMs: number | undefined;
  readonly #lockMs: number;
  readonly #session: ClaimSession;
  readonly #id: string;
  readonly #stop = new AbortController();
  readonly #changed: ChangeSignal;
  readonly #renewal: Alarm;
  readonly #upkeep: Alarm;
  /** The number of claims that may be in flight. It grows with each job, and is 0 while there is none to claim. */
  #window = 0;
  /** The first due time, by the wall clock. */
  #dueAt: number | undefined;
  #quietUntilMs = 0;
  #isRenewing = false;
  #isEnabled = true;
  /** True while the queue needs no upkeep. The owner ends the wait when that changes. */
  #isIdle: boolean;

  constructor(host: ClaimerHost<V, R>, handler: JobHandler<V, R>, options: WorkerOptions) {
    const { cluster, name } = host.queue;
    this.#host = host;
    this.#handler = handler;
    this.#timeoutMs = options.timeoutMs;
    this.#lockMs = options.lockDurationMs ?? LOCK_MS;
    this.#id = host.newLease();
    // Thousands of first checks would overload a node, which objects at once if the queue is not idle.
    this.#isIdle = idleBackoffFactor(cluster) > 1;
    this.#session = ClaimClient.of(cluster).session(name, {
      timeoutMs: Math.max(LOCK_MS, this.#lockMs),
      mayCreate: false,
      onError: this.#onError,
    });
    this.#changed = new ChangeSignal(host.time);
    this.#renewal = new Alarm(host.time, () => this.#renew());
    this.#upkeep = new Alarm(host.time, () => void this.#keepUp());
    this.#upkeep.set(this.#nowMs + RETRY_MS);
    void this.#watch();
  }

  /** True if a claim is likely to get a job. */
  get isReady(): boolean {
    return this.claiming < this.#window;
  }

  /** A worker sends nothing new while its status topic is gone, or while it lacks the permissions for it. */
  setEnabled(isEnabled: boolean): void {
    if (isEnabled === this.#isEnabled) return;
    this.#isEnabled = isEnabled;
    this.#window = 0;
    this.#changed.notify();
  }

  /** Occupies a slot, and runs a job in it if the owner has one. */
  claim(): void {
    const [lock, sentAtMs] = [this.#host.newLease(), this.#nowMs];
    this.claiming++;
    const claimed = this.#session.change('claim', { lock, lockMs: this.#lockMs, advancesSchedule: true });
    void claimed
      .catch((error): Awaited<typeof claimed> => {
        this.#onError(error);
        return { throttledMs: RETRY_MS };
      })
      .then(({ job, dueAt, throttledMs = 0 }) => {
        this.claiming--;
        if (job) this.#start(job, lock, sentAtMs);
        else {
          this.#window = 0;
          this.#dueAt = dueAt;
          // The limit may be removed before its interval ends.
          this.#quietUntilMs = this.#nowMs + Math.min(throttledMs, UPKEEP_MS);
        }
        this.#changed.notify();
        this.#host.wake();
      });
  }

  /** Gives up the running jobs without counting their attempts, and waits at most `timeoutMs` for the last calls. */
  async close(timeoutMs: number): Promise<void> {
    const error = closedError('worker');
    const endMs = this.#nowMs + timeoutMs;
    this.#stop.abort(error);
    this.#renewal.clear();
    this.#upkeep.clear();
    for (const attempt of [...this.running]) attempt.abandon(error);
    while (this.claiming > 0 && this.#nowMs < endMs) await this.#changed.next(endMs);
    // This ends the wait at the owner, which would otherwise take the wake-up of another worker.
    const leaving = this.#isEnabled && this.#session.query('attend', { client: this.#id }).catch(() => {});
    const leftMs = () => Math.max(0, endMs - this.#nowMs);
    if (leaving) await atMost(this.#host.time.timers, Math.min(RETRY_MS, leftMs()), leaving);
    await this.#session.close(Math.min(RETRY_MS, leftMs()), error);
  }

  get #nowMs(): number {
    return this.#host.time.clock.monotonicMs();
  }

  get #isStopped(): boolean {
    return this.#stop.signal.aborted || this.#host.queue.cluster.closed;
  }

  #start(job: ClaimableJobView, lock: string, sentAtMs: number): void {
    if (!this.#host.isActive) {
      this.#host.hold(
        this.#session.change('release', { id: job.id, lock, isFirst: true }).catch(this.#onError),
      );
      return;
    }
    const attempt = new ClaimReporter(this.#host, this.#session, job, lock, () => {
      this.running.delete(attempt);
      this.#host.wake();
    });
    attempt.lockedUntilMs = Math.max(sentAtMs + this.#lockMs, this.#nowMs + 2 * RENEWAL_MS);
    if (this.#isEnabled) this.#window = Math.min(CLAIMS_MAX, this.#window + 1);
    if (this.running.add(attempt).size === 1) this.#renewSoon();
    void attempt.run(this.#handler, this.#timeoutMs);
  }

  /** Waits at the owner whenever the last claim has found nothing. */
  async #watch(): Promise<void> {
    const { signal } = this.#stop;
    while (!this.#isStopped) {
      if (this.#window > 0 || this.claiming > 0 || !this.#isEnabled)
        await this.#changed.next(Number.POSITIVE_INFINITY, signal);
      else if (this.#nowMs < this.#quietUntilMs) await this.#changed.next(this.#quietUntilMs, signal);
      else
        await this.#wait().catch((error) => {
          this.#onError(error);
          this.#quietUntilMs = this.#nowMs + RETRY_MS;
        });
    }
  }

  async #wait(): Promise<void> {
    const { clock } = this.#host.queue.cluster.runtime;
    const leftMs = () => (this.#dueAt ?? Number.POSITIVE_INFINITY) - clock.wallMs();
    const factor = this.#isIdle ? idleBackoffFactor(this.#host.queue.cluster) : 1;
    const waitMs = Math.ceil(Math.min(factor * JOB_CALL_LIMITS.waitMs, IDLE_WAIT_MS_MAX, leftMs()));
    const upkeep = { name: CLIENT_NAME, isIdle: this.#isIdle };
    const args = { client: this.#id, dueAt: this.#dueAt, knowsPlainJobs: true, upkeep };
    const work = waitMs > 0 && (await this.#session.wait('work', args, waitMs, this.#stop.signal));
    if (work) this.#dueAt = work.dueAt;
    const isDue = leftMs() <= 0;
    this.#isIdle = !isDue && work !== false && work?.isIdle === true;
    if (!isDue || !this.#isEnabled) return;
    this.#dueAt = undefined;
    this.#window = 1;
    // The owner wakes one worker per job. Any change makes it wake another, which may be idle.
    if (work && !(this.#host.isActive && this.#host.hasFreeSlot))
      this.#session.renew({ locks: [], lockMs: 0 }).catch(this.#onError);
    this.#host.wake();
  }

  #renewSoon(): void {
    this.#renewal.set(this.#nowMs + Math.min(RENEWAL_MS, this.#lockMs / 3));
  }

  #renew(): void {
    if (this.running.size === 0 || this.#isStopped) return;
    const nowMs = this.#nowMs;
    const attempts = [...this.running];
    this.#renewSoon();
    if (this.#isRenewing) {
      for (const attempt of attempts) if (attempt.lockedUntilMs <= nowMs) attempt.lose();
      return;
    }
    this.#isRenewing = true;
    void this.#session
      .renew({ locks: attempts.map(({ id, lock }) => [id, lock]), lockMs: this.#lockMs })
      .then((ids) => {
        const lost = new Set(ids);
        for (const attempt of attempts) {
          if (lost.has(attempt.id)) void attempt.checkLock();
          else attempt.lockedUntilMs = nowMs + this.#lockMs;
        }
      })
      .catch((error) => {
        this.#onError(error);
        for (const attempt of attempts) if (attempt.lockedUntilMs <= this.#nowMs) attempt.lose();
      })
      .finally(() => (this.#isRenewing = false));
  }

  /** Recovers the jobs of lost workers, and delivers the messages of flows that other clients have left. */
  async #keepUp(): Promise<void> {
    const session = this.#session;
    try {
      if (this.#isEnabled && !this.#isIdle) {
        // The share group already counts this worker, so it does not attend as one.
        const [overdue, { running }] = await Promise.all([
          session.query('attend', { client: this.#id, name: CLIENT_NAME }),
          session.query('counts', {}),
        ]);
        if (overdue.length > 0) void session.relay(overdue);
        if (running > this.running.size)
          await session.change('recoverStalled', {
            stallsMax: STALLS_MAX,
            intervalMs: UPKEEP_MS,
            isFallback: true,
          });
      }
    } catch (error) {
      this.#onError(error);
    }
    if (!this.#isStopped) this.#upkeep.set(this.#nowMs + UPKEEP_MS);
  }

  /** The share member reports an outage, and the next heartbeat disables the claims if the topic or a grant is gone. */
  readonly #onError = (error: unknown): void => {
    const isDenied = error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED';
    if (!this.#isStopped && !isRetriable(error) && !isUnknownTopic(error) && !isDenied)
      this.#host.onFailure(asError(error));
  };
}
