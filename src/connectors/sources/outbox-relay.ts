/** Delivers outbox messages to their topics and queues, or to the dead letters. It outlives the sessions. */

import { headersOf } from '../../core/client/producer/record-serializer.ts';
import { asError } from '../../core/platform/as-error.ts';
import { ValueError } from '../../values/errors.ts';
import { excerpt } from '../../values/json.ts';
import { parseMessage } from '../outbox/message.ts';
import { isRecordRejection } from './failures.ts';
import type { Settings } from './settings.ts';
import type { Writer } from './writer.ts';

/**
 * Some messages are rejected only by the broker, for example by schema validation. That aborts the transaction
 * without identifying the message. The next session therefore sends the same messages one at a time, and the
 * session after that writes the rejected one to the dead letters.
 */
export class OutboxRelay {
  readonly #targets: Settings['outbox'];
  /** The broker's reasons, by message id. */
  readonly #rejected = new Map<string, string>();
  /** The uncommitted messages of this session that were not sent one at a time. */
  #batched = 0;
  /** The uncommitted messages of this session. */
  #uncommitted = 0;
  /** The number of messages after the last commit to send one at a time. */
  #suspects = 0;
  #hasIdentified = false;

  constructor({ outbox }: Settings) {
    this.#targets = outbox;
  }

  /** True while each database transaction should be committed alone, so that the next abort repeats little. */
  get isIsolating(): boolean {
    return this.#suspects > 0;
  }

  /** `id` identifies the message across sessions. */
  async deliver(writer: Writer, id: string, content: Uint8Array): Promise<void> {
    const isSuspect = ++this.#uncommitted <= this.#suspects;
    if (isSuspect) await writer.flush();
    const reason = this.#rejected.get(id) ?? (await this.#send(writer, content));
    if (reason !== undefined) writer.deadLetter(id, content, reason);
    else if (!isSuspect) this.#batched++;
    else
      await writer.flush().catch((error: unknown) => {
        this.#hasIdentified = isRecordRejection(error);
        if (this.#hasIdentified) this.#rejected.set(id, asError(error).message);
        throw error;
      });
  }

  /** Returns the reason if the message is invalid. */
  async #send(writer: Writer, content: Uint8Array): Promise<string | undefined> {
    try {
      const message = parseMessage(content);
      if ('queue' in message) {
        if (!this.#targets?.queues?.includes(message.queue) && !(await writer.admit('queue', message.queue)))
          return `the queue ${excerpt(message.queue)} is not in outbox.queues`;
        await writer.addJob(message, content.length);
      } else {
        if (!this.#targets?.topics?.includes(message.topic) && !(await writer.admit('topic', message.topic)))
          return `the topic ${excerpt(message.topic)} is not in outbox.topics`;
        const record = { ...message, headers: headersOf(message.headers) };
        writer.check(record);
        writer.write(record);
      }
      return undefined;
    } catch (error) {
      if (error instanceof ValueError) return error.message;
      throw error;
    }
  }

  onCommit(): void {
    this.#suspects = Math.max(0, this.#suspects - this.#uncommitted);
    if (this.#suspects === 0) this.#rejected.clear();
    this.#uncommitted = 0;
    this.#batched = 0;
  }

  /** Returns true if a message may have caused the failure of a session, so that the next one gets further. */
  onFailure(error: unknown): boolean {
    const isSuspected = isRecordRejection(error) && (this.#batched > 0 || this.#hasIdentified);
    if (isSuspected) this.#suspects = Math.max(this.#suspects, this.#uncommitted);
    this.#uncommitted = 0;
    this.#batched = 0;
    this.#hasIdentified = false;
    return isSuspected;
  }
}
