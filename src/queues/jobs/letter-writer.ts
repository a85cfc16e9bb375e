/**
 * Writes the dead letters that no share partition can, exactly once: those of failed parents, and of jobs whose ticket
 * shows the wrong content or attempts. A second copy of a ticket is skipped, but a second dead letter would be listed.
 *
 * 1. Beginning a transaction fences the former owner's writer, and ends its last transaction.
 * 2. The owner applies the notices of all committed transactions, and proves with a barrier that it still leads.
 * 3. The transaction writes each letter that is still unsent, and a notice `placed` for it to the status topic.
 */

import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { commandRecord, statusTopicOf, trackingText } from '../protocol/job-tracking.ts';
import { JOB_COMMAND } from '../protocol/messages/update-jobs.ts';
import type { OutgoingRecord } from '../scheduler/routing.ts';
import { type TransactionalWriter, UndeliverableRecords } from '../scheduler/transactional-writer.ts';
import { MOVE_METRICS } from '../share/move-metrics.ts';
import type { CatchUp } from './catch-up.ts';
import type { Letter, LetterSink, RelayHost, RelaySource } from './relay.ts';
import type { StatusWriter } from './status-writer.ts';
import type { Ticket } from './tracked-job.ts';

const NOTE_INTERVAL_MS = 60_000;

type Host = Pick<RelayHost, 'clock' | 'logger' | 'meter'>;

interface Owner {
  readonly writer: StatusWriter;
  readonly catchUp: CatchUp;
}

export class LetterWriter implements LetterSink {
  readonly #host: Host;
  readonly #open: () => TransactionalWriter;
  readonly #owner: Owner;
  readonly #source: RelaySource;
  /** Most queues never need it. */
  #transactions: TransactionalWriter | undefined;
  #noteAtMs = Number.NEGATIVE_INFINITY;

  constructor(host: Host, open: () => TransactionalWriter, owner: Owner, source: RelaySource) {
    this.#host = host;
    this.#open = open;
    this.#owner = owner;
    this.#source = source;
  }

  async write(letters: readonly Letter[], isRejection: (error: KafkaError) => boolean): Promise<void> {
    try {
      await this.#transact(letters);
    } catch (error) {
      if (!(error instanceof UndeliverableRecords && isRejection(error))) throw error;
      const rejected = letters.filter(({ record }) => error.records.includes(record));
      if (rejected.length === 0) throw error;
      // A topic can reject a whole batch for one record.
      if (letters.length > 1) {
        const half = letters.length >> 1;
        await this.write(letters.slice(0, half), isRejection);
        return await this.write(letters.slice(half), isRejection);
      }
      this.#owner.writer.checkLeading();
      const ticket = this.#unsent(rejected[0] as Letter);
      if (ticket) this.#source.onRejected(ticket, error.message);
    }
  }

  close(): void {
    this.#transactions?.close();
  }

  async #transact(letters: readonly Letter[]): Promise<void> {
    const { writer, catchUp } = this.#owner;
    writer.checkWritable();
    this.#transactions ??= this.#open();
    let unsent = letters;
    await this.#transactions
      .transact(async ({ send }) => {
        await catchUp.untilCommitted();
        writer.checkWritable();
        await writer.append(true);
        writer.checkLeading();
        unsent = letters.filter((letter) => this.#unsent(letter));
        if (unsent.length === 0)
          throw new KafkaError('INVALID_RECORD_STATE', 'no dead letter is left to write');
        await send(unsent.flatMap(({ ticket, record }) => [record, this.#noticeOf(ticket)]));
      })
      .catch((error: unknown) => (unsent.length === 0 ? undefined : Promise.reject(error)));
    this.#report(unsent);
    await catchUp.untilCommitted();
  }

  /** No worker reports a parent that has failed with its child. */
  #report(written: readonly Letter[]): void {
    const { clock, logger, meter } = this.#host;
    for (const { ticket } of written)
      meter.counter(MOVE_METRICS.deadLetters, ticket.job.queue, ticket.topic).add(1);
    if (!written[0] || clock.monotonicMs() < this.#noteAtMs) return;
    this.#noteAtMs = clock.monotonicMs() + NOTE_INTERVAL_MS;
    const { job, topic } = written[0].ticket;
    logger.info({ group: job.queue, topic, id: job.id, count: written.length }, 'Wrote dead letters');
  }

  /** The job is read again, because it may have left the cache. */
  #unsent({ ticket: { job, turn, destination } }: Letter): Ticket | undefined {
    const unsent = this.#source.store.byToken(job.token)?.unsent;
    return unsent?.turn === turn && unsent.destination === destination ? unsent : undefined;
  }

  #noticeOf({ job: { id, token, queue, children }, turn, destination }: Ticket): OutgoingRecord {
    const { owner, incarnation } = this.#source;
    const tracking = trackingText({ owner, incarnation, turn, token, children, wasDead: true });
    const command = { type: JOB_COMMAND.placed, id, token, tracking, queue, topic: destination };
    const record = commandRecord(`letter:${token}:${turn}`, command, FEATURE_LEVEL.jobRecords);
    return { topic: statusTopicOf(owner), partition: 0, ...record };
  }
}
