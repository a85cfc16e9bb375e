/** Reads a replication slot with backpressure, and keeps the connection alive while the reader is busy. */

import type { Connection as Wire } from 'pg';
import { ChangeSignal } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { stateOf } from '../../postgres/sql-states.ts';
import { SourceError } from '../errors.ts';
import type { Settings } from '../settings.ts';
import type { Connection } from './connection.ts';
import { decode, lsnText, type StreamMessage, statusUpdate } from './pgoutput.ts';

const QUEUED_BYTES_MAX = 256 * 1024;
const HEARTBEATS_PER_TIMEOUT = 6;
/**
 * A WAL sender that reads its socket exits after `wal_sender_timeout` without a heartbeat. One that still works
 * well after that time is busy, and not cut off.
 */
const HEARTBEATS_BEFORE_INQUIRY = HEARTBEATS_PER_TIMEOUT + 2;
const UNDEFINED_OBJECT = '42704';

export class ReplicationStream {
  /** Resolves once this connection holds the slot. */
  readonly started: Promise<void>;
  readonly #connection: Connection;
  readonly #wire: Wire & { sendCopyFromChunk(chunk: Buffer): void };
  readonly #changed = new ChangeSignal({ clock: nodeClock, timers: nodeTimers });
  #queue: StreamMessage[] = [];
  #queuedBytes = 0;
  #confirmed: bigint;
  #silentHeartbeats = 0;
  #inquiry: Promise<void> | undefined;
  #failure: Error | undefined;

  constructor(
    connection: Connection,
    { slot, sessionTimeoutMs }: Settings,
    from: bigint,
    signal: AbortSignal,
  ) {
    const { client } = connection;
    this.#connection = connection;
    this.#wire = client.connection as Wire & { sendCopyFromChunk(chunk: Buffer): void };
    this.#confirmed = from;
    // One large message can take longer than the timeout to arrive.
    this.#wire.stream.on('data', () => {
      this.#silentHeartbeats = 0;
    });
    this.#wire.on('copyData', ({ chunk }: { chunk: Buffer }) => this.#receive(chunk));
    const options = `proto_version '1', publication_names '${slot}', messages 'true'`;
    this.started = new Promise((resolve, reject) => {
      this.#wire.once('replicationStart', resolve);
      client
        .query(`START_REPLICATION SLOT ${slot} LOGICAL ${lsnText(from)} (${options})`)
        .then(() => new Error('PostgreSQL ended the replication stream'), asError)
        .then((cause) => {
          // The slot cannot decode a change from a time at which its publication did not exist.
          const isLost = stateOf(cause) === UNDEFINED_OBJECT;
          this.#fail(isLost ? new SourceError('POSITION_LOST', cause.message, { cause }) : cause);
          reject(this.#failure);
        });
    });
    void this.#sendHeartbeats(sessionTimeoutMs, signal);
  }

  get isDrained(): boolean {
    return this.#queue.length === 0;
  }

  /** Returns the messages received so far, and waits up to `waitMs` if there are none. */
  async take(waitMs: number): Promise<StreamMessage[]> {
    if (this.isDrained && !this.#failure && waitMs > 0)
      await this.#changed.next(nodeClock.monotonicMs() + waitMs);
    if (this.#failure) throw this.#failure;
    const messages = this.#queue;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#wire.stream.resume();
    return messages;
  }

  /** Confirms exactly a stored position. The next commit can start at the same byte, so one more would skip it. */
  confirm(lsn: bigint, wantsReply = false): void {
    this.#confirmed = lsn;
    if (!this.#failure) this.#wire.sendCopyFromChunk(statusUpdate(lsn, nodeClock.wallMs(), wantsReply));
  }

  #receive(chunk: Buffer): void {
    try {
      const message = decode(chunk);
      if (message && this.#queue.push(message) === 1) this.#changed.notify();
    } catch (error) {
      this.#fail(asError(error));
    }
    this.#queuedBytes += chunk.length;
    if (this.#queuedBytes > QUEUED_BYTES_MAX) this.#wire.stream.pause();
  }

  async #sendHeartbeats(timeoutMs: number, signal: AbortSignal): Promise<void> {
    while (!this.#failure) {
      await sleep(nodeTimers, timeoutMs / HEARTBEATS_PER_TIMEOUT, signal);
      if (signal.aborted) return;
      if (!this.#wire.stream.isPaused() && ++this.#silentHeartbeats > 2 * HEARTBEATS_PER_TIMEOUT)
        this.#wire.stream.destroy(
          new Error(`PostgreSQL was silent for twice sessionTimeoutMs (${timeoutMs})`),
        );
      else this.confirm(this.#confirmed, true);
      if (this.#silentHeartbeats >= HEARTBEATS_BEFORE_INQUIRY) this.#inquiry ??= this.#inquire();
    }
  }

  /**
   * PostgreSQL 14 and 15 send nothing while they skip the changes of a table rewrite, and each new session would
   * decode it again. The heartbeats do not wait for this inquiry, so a dead link is detected no later.
   */
  async #inquire(): Promise<void> {
    if (await this.#connection.isBusy().catch(() => false)) this.#silentHeartbeats = 0;
    this.#inquiry = undefined;
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    this.#changed.notify();
  }
}
