/**
 * Redrives single dead letters by id. All redrives of a queue share one transactional id, so concurrent ones would
 * fence each other. The calls that arrive during one redrive therefore share the next.
 */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { trackingOf } from '../../protocol/job-tracking.ts';
import { listDeadLetters, removeDeadLetters } from '../admin/dead-letters.ts';
import type { DeadLetter } from '../admin/types.ts';

/** `skipped` means that the dead letter stays, because it has no payload, is too large, or is of a later failure. */
export type RetryOutcome = 'redriven' | 'skipped' | 'missing';

interface Wanted {
  readonly id: string;
  /** The token of a tracked job. Without it, the newest dead letter with the id is meant. */
  readonly token: string | undefined;
  /** Called once a dead letter is found. It returns false if another retry has overtaken this one. */
  isCurrent(): Promise<boolean>;
}

export class LetterRetries {
  readonly #calls: AdminCalls;
  readonly #queue: string;
  #next: { readonly wanted: Wanted[]; readonly outcomes: Promise<RetryOutcome[]> } | undefined;
  #current: Promise<unknown> = Promise.resolve();

  constructor(calls: AdminCalls, queue: string) {
    this.#calls = calls;
    this.#queue = queue;
  }

  async retry(letter: Wanted): Promise<RetryOutcome> {
    if (!this.#next) {
      const wanted: Wanted[] = [];
      const outcomes = this.#current.then(() => this.#redrive(wanted));
      this.#next = { wanted, outcomes };
      this.#current = outcomes.catch(() => {});
    }
    const at = this.#next.wanted.push(letter) - 1;
    return (await this.#next.outcomes)[at] ?? 'missing';
  }

  async #redrive(wanted: readonly Wanted[]): Promise<RetryOutcome[]> {
    this.#next = undefined;
    const positions = await this.#find(wanted);
    const areCurrent = await Promise.all(
      wanted.map((each, at) => positions[at] !== undefined && each.isCurrent()),
    );
    const found = positions.flatMap((position, at) =>
      position !== undefined && areCurrent[at] ? position : [],
    );
    const { skipped } =
      found.length > 0
        ? await removeDeadLetters(this.#calls, this.#queue, 'redrive', { positions: found }, {})
        : { skipped: 0 };
    const left = new Set(skipped > 0 ? await this.#find(wanted) : []);
    return positions.map((position, at) =>
      position === undefined ? 'missing' : left.has(position) || !areCurrent[at] ? 'skipped' : 'redriven',
    );
  }

  async #find(wanted: readonly Wanted[]): Promise<(string | undefined)[]> {
    const ids = wanted.map(({ id }) => id);
    const [byId, byToken] = [new Map<string, string>(), new Map<string | undefined, string>()];
    const note = ({ id, headers, position }: DeadLetter) => {
      byId.set(id, position);
      byToken.set(trackingOf(headers)?.token, position);
    };
    let from: string | undefined;
    do {
      const page = await listDeadLetters(this.#calls, this.#queue, { ids, from, limit: 1_000 });
      for (const letter of page.letters) note(letter);
      from = page.next;
    } while (from !== undefined);
    return wanted.map(({ id, token }) => (token === undefined ? byId.get(id) : byToken.get(token)));
  }
}
