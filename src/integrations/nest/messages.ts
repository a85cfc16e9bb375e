/** Maps Nest's patterns and messages to topics, queues and records. */

import { BaseRpcContext } from '@nestjs/microservices';
import type { HeadersInput, Job, OdradekClient, Queue } from '../../client/index.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { requestsOf } from '../../core/protocol/topics/nest-names.ts';

/** A payload for `emit` or `send` that also has a key or headers. */
export class OdradekRecord<T = unknown> {
  /** The payload that the handler receives. */
  readonly data: T;
  /** The record's key and headers. Events with the same key are handled in order. */
  readonly options: { readonly key?: string; readonly headers?: HeadersInput };

  /** Wraps a payload. */
  constructor(data: T, options: OdradekRecord['options'] = {}) {
    this.data = data;
    this.options = options;
  }
}
registerTwin('OdradekRecord', OdradekRecord);

/** The value of a handler's `@Ctx()` parameter. */
export class OdradekContext extends BaseRpcContext<
  [
    pattern: string,
    record: Pick<Job, 'topic' | 'partition' | 'offset' | 'key' | 'headers' | 'timestamp' | 'attempt'>,
  ]
> {
  /** Returns the handler's pattern as text. */
  getPattern(): string {
    return this.args[0];
  }

  /** Returns the record's metadata. Its topic, partition and offset identify a message that is delivered again. */
  getRecord(): ReturnType<OdradekContext['getArgs']>[1] {
    return this.args[1];
  }
}

export type MessageRecord = ReturnType<OdradekContext['getRecord']>;

export interface Request {
  readonly data: unknown;
  /** The wall-clock time at which the caller stops waiting. */
  readonly expiresAt: number;
}

/** All values that a handler emitted, and the error that ended them, if any. */
export interface Reply {
  readonly responses: readonly unknown[];
  readonly err?: unknown;
}

export const queueOf = (client: OdradekClient, pattern: string): Queue<Request, Reply> =>
  client.queue(requestsOf(pattern));
