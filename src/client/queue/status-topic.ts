/** Sends commands to the leader of a status topic, and reads the statuses that it stores. */

import { ERROR_CODE, errorFor } from '../../protocol/errors.ts';
import { childIdOf, statusTopicOf, textBytes } from '../../protocol/job-tracking.ts';
import { findNewest, type KeyLookup } from '../../protocol/key-lookup.ts';
import { LookupKeys } from '../../protocol/messages/lookup-keys.ts';
import { Metadata } from '../../protocol/messages/metadata.ts';
import {
  contentBytesOf,
  JOB_COMMAND,
  JOB_COMMANDS_MAX,
  type JobCommandInput,
  type JobResult,
  UpdateJobs,
} from '../../protocol/messages/update-jobs.ts';
import { readUtf8 } from '../../protocol/utf8.ts';
import { ZERO_UUID } from '../../protocol/uuid.ts';
import type { AdminCalls } from '../admin/calls.ts';
import { isUnknownTopic } from '../admin/retry.ts';
import { parseExact } from '../exact-json.ts';
import type { JsonContext } from '../json-options.ts';
import type { JobStatus } from './job-status.ts';

const REQUEST_BYTES = 2 ** 20;
const REQUEST_JOBS_MAX = 2_000;
const LOOKUP_KEYS_MAX = 256;

/** The outcome of a command. The job's later changes have at least `statusOffset` in the status topic. */
export interface CommandResult extends JobResult {
  readonly statusOffset: number;
}

/** A result that the queue's serde has serialized. The bytes are in base64. */
export interface SerializedResult {
  readonly value: string;
  readonly headers: readonly (readonly [key: string, value: string | null])[];
}

/** A status as it is stored. */
export interface StoredStatus extends JobStatus {
  readonly tracking: {
    readonly token: string;
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
  };
  readonly serializedResult?: SerializedResult;
}

/** A status, and the offset of its record. */
export interface FoundStatus {
  readonly status: StoredStatus;
  readonly offset: number;
}

interface Pending {
  readonly command: JobCommandInput;
  resolve(result: CommandResult): void;
  reject(error: unknown): void;
}

export const isFinal = ({ state }: JobStatus): boolean =>
  state === 'completed' || state === 'failed' || state === 'cancelled';

export const childIdsOf = (token: string, count: number): string[] =>
  Array.from({ length: count }, (_, index) => childIdOf(token, index));

/**
 * Returns undefined for a tombstone, or for a record that is not a status. Programs rely on statuses without bigints,
 * so numbers are exact only on request.
 */
export function parseStatus(value: Uint8Array | null, { json }: JsonContext): StoredStatus | undefined {
  const parse: typeof JSON.parse = json?.numbers === 'exact' ? (text) => parseExact(text) : JSON.parse;
  try {
    const status = value && parse(readUtf8(value));
    return typeof status?.tracking?.token === 'string' ? status : undefined;
  } catch {
    return undefined;
  }
}

/** True if the queue has a status topic of its own, or at least one that the caller may use. */
export async function hasStatusTopic(calls: AdminCalls, queue: string): Promise<boolean> {
  const name = statusTopicOf(queue);
  const request = { topics: [{ topicId: ZERO_UUID, name }], allowAutoTopicCreation: false };
  const { topics } = await calls.retry(() => calls.cluster.sendHedged(Metadata, request));
  return topics[0]?.queue === queue;
}

export class StatusTopic {
  readonly name: string;
  readonly #calls: AdminCalls;
  readonly #ordered: Lane;
  /** A start does not wait for the disk, so it must not wait behind a request that does. */
  readonly #starts: Lane;

  constructor(calls: AdminCalls, queue: string) {
    this.name = statusTopicOf(queue);
    this.#calls = calls;
    this.#ordered = new Lane(calls, this.name);
    this.#starts = new Lane(calls, this.name);
  }

  /**
   * Runs a command after the earlier ones. Every command can be retried without a second effect.
   * @throws KafkaError if the command is rejected, or if its outcome is unknown after the retries
   */
  send(command: JobCommandInput): Promise<CommandResult> {
    return this.#ordered.send(command);
  }

  /** Sends the first `start` of an attempt. */
  start(command: JobCommandInput): Promise<CommandResult> {
    return this.#starts.send(command);
  }

  /** Resolves once the jobs that were added so far are in their queues, with `busy` if a transaction still moves some. */
  async flush(): Promise<number> {
    return (await this.send({ type: JOB_COMMAND.flush, id: '', token: '' })).verdict;
  }

  /** Resolves once the commands so far have their outcome. */
  settled(): Promise<unknown> {
    return Promise.all([this.#ordered.running, this.#starts.running]);
  }

  /** Looks up statuses through the key index. If the topic does not exist, there are none. */
  async read(ids: readonly string[]): Promise<(FoundStatus | undefined)[]> {
    const found: (FoundStatus | undefined)[] = [];
    const lookup: KeyLookup = {
      topic: this.name,
      // A status is never written in a transaction.
      isolationLevel: 0,
      send: (request) => this.#calls.cluster.sendHedged(LookupKeys, request),
      onFailure: (error) => Promise.reject(error),
    };
    for (let at = 0; at < ids.length; at += LOOKUP_KEYS_MAX) {
      const keys = ids.slice(at, at + LOOKUP_KEYS_MAX).map(textBytes);
      const records = await this.#calls.retry(() =>
        findNewest(lookup, keys).catch((error) =>
          isUnknownTopic(error) ? keys.map(() => undefined) : Promise.reject(error),
        ),
      );
      for (const record of records) {
        const status = record && parseStatus(record.value, this.#calls.cluster.runtime);
        found.push(status && record && { status, offset: record.offset });
      }
    }
    return found;
  }
}

/** Has one request in flight, which keeps the order through retries. Commands that arrive meanwhile share the next. */
class Lane {
  running: Promise<void> | undefined;
  readonly #calls: AdminCalls;
  readonly #topic: string;
  #pending: Pending[] = [];

  constructor(calls: AdminCalls, topic: string) {
    this.#calls = calls;
    this.#topic = topic;
  }

  send(command: JobCommandInput): Promise<CommandResult> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ command, resolve, reject });
      this.running ??= Promise.resolve().then(() => this.#run());
    });
  }

  async #run(): Promise<void> {
    while (this.#pending.length > 0) {
      const batch = this.#take();
      try {
        const { results, offset } = await this.#request(batch.map(({ command }) => command));
        for (const [at, { resolve, reject }] of batch.entries()) {
          const { errorCode, verdict, text } = results[at] as JobResult;
          if (errorCode === ERROR_CODE.NONE) resolve({ errorCode, verdict, text, statusOffset: offset });
          else reject(errorFor(errorCode, text));
        }
      } catch (error) {
        // The waiting commands would each spend the same time on the same failure.
        for (const { reject } of [...batch, ...this.#pending.splice(0)]) reject(error);
      }
    }
    this.running = undefined;
  }

  /** Fails at once if the topic is missing. Any node can say so, because it first catches up with the controller. */
  #request(commands: JobCommandInput[]) {
    const { cluster } = this.#calls;
    const request = { topic: this.#topic, commands };
    return this.#calls.change(undefined, async (attempt) => {
      cluster.addInterest(this.#topic);
      const leaderId = cluster.metadata.topic(this.#topic)?.partitions[0]?.leaderId;
      try {
        return await (leaderId === undefined
          ? cluster.sendAny(UpdateJobs, request, attempt)
          : cluster.send(leaderId, UpdateJobs, request));
      } catch (error) {
        cluster.requestUpdate();
        throw error;
      }
    });
  }

  #take(): Pending[] {
    let [count, bytes, jobs] = [0, 0, 0];
    for (const { command } of this.#pending) {
      bytes += contentBytesOf(command) + (command.text?.length ?? 0);
      jobs += command.jobs?.length ?? 0;
      if (count === JOB_COMMANDS_MAX || (count > 0 && (bytes > REQUEST_BYTES || jobs > REQUEST_JOBS_MAX)))
        break;
      count++;
    }
    return this.#pending.splice(0, count);
  }
}
