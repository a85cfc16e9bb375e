/** The dead letters of one queue, with deserialized values. The work is done in `admin/`. */

import type { Admin } from '../../../client/admin/admin.ts';
import type { Deserializer } from '../../../core/client/serde.ts';
import { bounded, type Caller } from '../../../core/client/waiting.ts';
import { jsonSafe } from '../../../core/platform/text/json-safe.ts';
import type {
  DeadLetter,
  DeadLetterPage,
  DeadLetterSelection,
  ListDeadLettersOptions,
  RemoveDeadLettersOptions,
  RemovedDeadLetters,
} from '../admin/types.ts';
import { type Guard, guarded } from '../guard.ts';

/** A dead letter with a deserialized key and value. */
export interface DeadJob<V> extends Omit<DeadLetter, 'key' | 'value'> {
  /** The key of the job, or null if it has none. */
  readonly key: string | null;
  /** The value of the job, or undefined if it is missing or cannot be deserialized. */
  readonly value: V | undefined;
  /** The serialized value. */
  readonly rawValue: Uint8Array | null;
}

/** Lists, redrives and purges the jobs that were rejected or ran out of attempts. Available as `queue.deadLetters`. */
export class DeadLetters<V> {
  readonly #cluster: Caller;
  readonly #admin: Admin;
  readonly #name: string;
  readonly #value: Deserializer<V>;
  readonly #guard: Guard | undefined;

  /** @internal */
  constructor(queue: {
    readonly cluster: Caller;
    readonly admin: Admin;
    readonly name: string;
    readonly value: Deserializer<V>;
    readonly guard?: Guard | undefined;
  }) {
    this.#cluster = queue.cluster;
    this.#admin = queue.admin;
    this.#name = queue.name;
    this.#value = queue.value;
    this.#guard = queue.guard;
  }

  /** Returns one page of dead letters, oldest first. */
  list(options?: ListDeadLettersOptions): Promise<DeadLetterPage<DeadJob<V>>> {
    // The limit also covers the loading of schemas.
    return bounded(this.#cluster, options, () => this.#list(options));
  }

  async #list(options?: ListDeadLettersOptions): Promise<DeadLetterPage<DeadJob<V>>> {
    const { letters, next } = await this.#admin.listDeadLetters(this.#name, options);
    const jobs = letters.map(async (letter) => ({
      ...letter,
      key: letter.key && new TextDecoder().decode(letter.key),
      // A job may be dead precisely because it cannot be deserialized, so that must not fail the listing.
      value: await this.#deserialize(letter).catch(() => undefined),
      rawValue: letter.value,
    }));
    return { letters: (await Promise.all(jobs)).map(jsonSafe), next };
  }

  /** Moves dead letters back into the queue, each exactly once. See `Admin.redriveDeadLetters`. */
  redrive(selection: DeadLetterSelection, options?: RemoveDeadLettersOptions): Promise<RemovedDeadLetters> {
    return guarded(this.#guard, this.#cluster, options, () =>
      this.#admin.redriveDeadLetters(this.#name, selection, options),
    );
  }

  /** Permanently discards dead letters. See `Admin.purgeDeadLetters`. */
  purge(selection: DeadLetterSelection, options?: RemoveDeadLettersOptions): Promise<RemovedDeadLetters> {
    return guarded(this.#guard, this.#cluster, options, () =>
      this.#admin.purgeDeadLetters(this.#name, selection, options),
    );
  }

  async #deserialize({ value, headers }: DeadLetter): Promise<V | undefined> {
    if (value === null) return undefined;
    await this.#value.prepareFor?.(value, this.#name, headers);
    return this.#value.deserialize(value, this.#name, headers);
  }
}
