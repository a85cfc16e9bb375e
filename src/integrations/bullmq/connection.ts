/** What one of BullMQ's objects has open: a session for each queue that it uses, and its waits. */

import type { OdradekClient } from '../../client/index.ts';
import { type CloseOptions, closeWithin, warnUnconfirmed } from '../../core/client/close-limit.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { onAbort, untilAborted } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Timer } from '../../core/platform/ports.ts';
import { applicationTimeMs } from '../../core/platform/time/clock.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { uuidFrom } from '../../core/protocol/bytes/uuid.ts';
import { ClaimClient, type ClaimSession } from '../../queues/client/claims/claim-client.ts';
import { statusTopicOf } from '../../queues/protocol/job-tracking.ts';
import { CallOrder } from './call-order.ts';
import { connectionClosed } from './errors.ts';
import { creatingOnWrite } from './missing-queue.ts';

const TIMEOUT_MS = 30_000;
const ATTEND_MS = 5_000;
/** The time that closing spends on leaving the list of clients, and that a worker spends on its last calls. */
const LEAVE_MS = 1_000;
/** This many failures in a row take about 4 s, which is longer than a failover. They are then reported at this interval. */
const OUTAGE = { attempts: 8, reportMs: 5_000 };

export interface SharedClient {
  open(): OdradekClient;
  close(options: CloseOptions): Promise<void>;
}

type Listener = (...args: unknown[]) => void;

type Before = (signal: AbortSignal | undefined) => Promise<void>;

interface Attendance {
  readonly queue: string;
  readonly name: string;
  timer?: Timer;
}

export class Connection {
  readonly client: OdradekClient;
  readonly cluster: Cluster;
  readonly role: 'caller' | 'worker' | 'events';
  /** Names this object in the list of a queue's clients. */
  readonly id: string;
  readonly listeners = new Map<string, Set<Listener>>();
  readonly order = new CallOrder();
  readonly deletesOnObliterate: boolean;
  closing: Promise<void> | undefined;
  readonly #shared: SharedClient;
  readonly #claims: ClaimClient;
  readonly timeoutMs: number;
  readonly #endsAttempt: boolean;
  readonly #sessions = new Map<string, ClaimSession>();
  readonly #unfinished = new Set<Promise<unknown>>();
  #waits = new AbortController();
  #attending: Attendance | undefined;
  #closedError: Error | undefined;
  readonly #stopListening: () => void;
  #reportedAtMs = Number.NEGATIVE_INFINITY;
  /** Set while `close` waits for calls. */
  #giveUp: (() => void) | undefined;
  /** True once a worker that pauses or closes has given up on a call. `close` then does not wait again. */
  isUnreachable = false;

  constructor(
    shared: SharedClient,
    role: Connection['role'],
    {
      timeoutMs = TIMEOUT_MS,
      isTimeoutChosen = false,
      replicationFactor,
      deleteOnObliterate = false,
    }: {
      timeoutMs?: number | undefined;
      isTimeoutChosen?: boolean;
      replicationFactor?: number;
      deleteOnObliterate?: boolean;
    },
  ) {
    this.client = shared.open();
    this.cluster = this.client.internalCluster();
    this.role = role;
    this.deletesOnObliterate = deleteOnObliterate;
    this.id = uuidFrom(this.cluster.runtime.random.bytes(16));
    this.#shared = shared;
    this.#claims = ClaimClient.of(this.cluster);
    this.#claims.replicationFactor = replicationFactor;
    this.timeoutMs = timeoutMs;
    this.#endsAttempt = isTimeoutChosen && role === 'caller' && this.client.edition !== undefined;
    this.#stopListening = this.cluster.events.on('retry', ({ topic = '', attempts, error }) => {
      const isOwn = this.#sessions.has(topic.slice(0, -statusTopicOf('').length));
      if (attempts < OUTAGE.attempts || !isOwn) return;
      const nowMs = this.cluster.runtime.clock.monotonicMs();
      this.#giveUp?.();
      if (nowMs < this.#reportedAtMs + OUTAGE.reportMs) return;
      this.#reportedAtMs = nowMs;
      this.report(error);
    });
  }

  /** Fires when the current waits must end. */
  get signal(): AbortSignal {
    return this.#waits.signal;
  }

  session(queue: string): ClaimSession {
    let session = this.#sessions.get(queue);
    if (session) return session;
    session = this.#claims.session(queue, {
      // A worker that gave up on reporting a result would fail the job.
      timeoutMs: this.role === 'caller' ? this.timeoutMs : Number.POSITIVE_INFINITY,
      endsAttempt: this.#endsAttempt,
      send: this.role === 'caller' ? creatingOnWrite() : undefined,
      nowMs: applicationTimeMs,
      onError: (error) => this.emit('error', error),
    });
    if (this.#closedError) void session.close(0, this.#closedError);
    this.#sessions.set(queue, session);
    return session;
  }

  emit(event: string, ...args: unknown[]): void {
    for (const listener of [...(this.listeners.get(event) ?? [])]) listener(...args);
  }

  /** Makes `close` wait for an operation of several calls. */
  whole<T>(operation: Promise<T>): Promise<T> {
    const forget = () => this.#unfinished.delete(operation);
    this.#unfinished.add(operation);
    operation.then(forget, forget);
    return operation;
  }

  /** Lists this object among a queue's clients until it is closed. A worker also delivers what others have left. */
  async attend(queue: string, name: string): Promise<void> {
    const { timers } = this.cluster.runtime;
    const isWorker = this.role === 'worker';
    const session = this.session(queue);
    const attending: Attendance = { queue, name };
    if (this.#attending?.timer) timers.clear(this.#attending.timer);
    this.#attending = attending;
    try {
      const overdue = await session.query('attend', { client: this.id, name, isWorker });
      if (isWorker && overdue.length > 0) void session.relay(overdue);
    } finally {
      const again = () => this.attend(queue, name).catch((error) => this.report(error));
      if (this.#attending === attending && !this.closing && !this.cluster.closed)
        attending.timer = timers.set(ATTEND_MS, again);
    }
  }

  /** Leaves the queue's clients and joins them again. That ends this object's waits at the owner, which wakes one worker per job. */
  rejoin(): void {
    if (!this.#attending || this.closing) return;
    const { queue, name } = this.#attending;
    const leaving = this.session(queue).query('attend', { client: this.id });
    Promise.all([leaving, this.attend(queue, name)]).catch((error) => this.report(error));
  }

  report(error: unknown): void {
    if (!this.closing && !this.cluster.closed) this.emit('error', asError(error));
  }

  /** Ends the waits. With `isLasting`, later ones end at once too, until this is called without it. */
  interrupt(isLasting: boolean): void {
    this.#waits.abort(connectionClosed());
    if (isLasting || this.closing) return;
    this.#waits = new AbortController();
    this.isUnreachable = false;
  }

  /**
   * A worker awaits its calls before it closes its backend. So with an edition, a call fails if the cluster stays
   * unreachable while the worker closes or pauses, which look the same to a backend.
   */
  unlessUnreachable<T>(call: Promise<T>, mayFail = () => true): Promise<T> {
    if (!this.cluster.runtime.edition || this.role !== 'worker') return call;
    return new Promise((resolve, reject) => {
      let isSettled = false;
      const settled = call.then(resolve, reject).then(() => {
        isSettled = true;
        stopListening();
      });
      const stopListening = onAbort(this.signal, async () => {
        do await closeWithin(this.cluster, {}, (signal) => untilAborted(settled, signal));
        while (!isSettled && !mayFail());
        if (isSettled) return;
        this.isUnreachable = true;
        reject(connectionClosed());
      });
    });
  }

  /** Waits for the calls so far, unless `force` is set. `before` runs while calls can still be made. */
  close(force: boolean, before?: Before): Promise<void> {
    this.closing ??= closeWithin(this.cluster, {}, (signal) =>
      this.#close(force, before, this.isUnreachable ? AbortSignal.abort() : signal),
    );
    return this.closing;
  }

  async #close(force: boolean, before: Before | undefined, signal: AbortSignal | undefined): Promise<void> {
    const { timers } = this.cluster.runtime;
    const { queue, timer } = this.#attending ?? {};
    const timeoutMs = force ? 0 : this.role === 'caller' ? this.timeoutMs : LEAVE_MS;
    if (timer) timers.clear(timer);
    this.interrupt(true);
    await before?.(signal);
    let isSettled = false;
    const outage = new Promise<void>((resolve) => (this.#giveUp = resolve));
    const settled = this.order
      .started()
      .then(() => Promise.allSettled(this.#unfinished))
      .then(() => Promise.all(Array.from(this.#sessions.values(), (session) => session.settled())))
      .then(() => (isSettled = true));
    if (!force) await atMost(timers, timeoutMs, untilAborted(Promise.race([settled, outage]), signal));
    if (this.isUnreachable || (!force && !isSettled)) {
      const queues = [...this.#sessions.keys()];
      warnUnconfirmed(
        this.cluster,
        { queues },
        `the last calls of BullMQ to ${queues.join(', ')}; jobs may be missing or run again`,
      );
    }
    const leaving =
      queue === undefined ? undefined : this.session(queue).query('attend', { client: this.id });
    if (leaving)
      await atMost(timers, force ? LEAVE_MS / 10 : LEAVE_MS, untilAborted(leaving, signal)).catch(() => {});
    const error = connectionClosed();
    this.#closedError = error;
    this.#stopListening();
    await Promise.all(Array.from(this.#sessions.values(), (session) => session.close(0, error)));
    await this.#shared.close({ signal, ...(force && { timeoutMs: LEAVE_MS }) });
    this.emit('close');
  }
}
