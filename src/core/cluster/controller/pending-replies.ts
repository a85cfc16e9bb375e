/** A FIFO queue of responses that wait for their log entry to be committed and applied. */

import { registerTwin } from '../../platform/process/twin-classes.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';

/**
 * Leadership was lost before the change committed, so its outcome is unknown: the next controller may still
 * commit it. Every other NOT_CONTROLLER error means that the change was not made.
 */
export class UnknownOutcomeError extends KafkaError {
  constructor() {
    super('NOT_CONTROLLER', 'leadership was lost before the change was committed; it may still take effect');
  }
}
registerTwin('UnknownOutcomeError', UnknownOutcomeError);

export interface PendingReply {
  readonly index: number;
  /** True if the request changed the metadata. */
  readonly isChange: boolean;
  readonly deadlineMs: number;
  /** Sends the response. */
  readonly run: () => void;
  readonly reject: (error: KafkaError) => void;
}

export class PendingReplies {
  #replies: PendingReply[] = [];

  get size(): number {
    return this.#replies.length;
  }

  add(reply: PendingReply): void {
    this.#replies.push(reply);
  }

  /** Responds to the requests that were waiting for entries up to `index`. */
  applied(index: number): void {
    let done = 0;
    while (done < this.#replies.length && (this.#replies[done]?.index ?? 0) <= index) done++;
    for (const reply of this.#replies.splice(0, done)) reply.run();
  }

  /**
   * Rejects requests that have timed out. They stay in the queue so that their `run` callback is still called
   * if their log entry commits later. A broker heartbeat relies on that callback to restart its session
   * timeout.
   */
  expire(nowMs: number): void {
    for (const reply of this.#replies) {
      if (reply.deadlineMs > nowMs) break;
      reply.reject(
        new KafkaError('REQUEST_TIMED_OUT', 'the change is not committed yet; it may still take effect'),
      );
    }
  }

  /**
   * Rejects all waiting requests after this node has lost Raft leadership. A request that changed the
   * metadata gets an `UnknownOutcomeError`, because the next leader may still commit its log entry.
   */
  rejectAll(): void {
    for (const { isChange, reject } of this.#replies.splice(0))
      reject(isChange ? new UnknownOutcomeError() : new KafkaError('NOT_CONTROLLER'));
  }
}
