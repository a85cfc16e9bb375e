/** The log lines of jobs, by token. Each line is one record. */

import * as z from 'zod';
import type { LoadSteps } from '../load-steps.ts';
import { StoredMap, type StoredMaps } from './stored-maps.ts';

export class JobLogs {
  /** By the token, a space, and the number of the line. */
  readonly #lines: StoredMap<string>;
  readonly #spans = new Map<string, { first: number; end: number }>();

  constructor(maps: StoredMaps) {
    this.#lines = new StoredMap(maps, 'log', z.string());
  }

  *load(): LoadSteps {
    yield* this.#lines.load();
    for (const [key] of this.#lines.entries()) {
      yield 0;
      const [token = '', number] = key.split(' ');
      const span = this.#spans.get(token);
      if (span?.end === Number(number)) span.end++;
      else if (!span && /^\d{1,15}$/.test(number ?? ''))
        this.#spans.set(token, { first: Number(number), end: Number(number) + 1 });
    }
  }

  tokens(): IterableIterator<string> {
    return this.#spans.keys();
  }

  count(token: string): number {
    const { first = 0, end = 0 } = this.#spans.get(token) ?? {};
    return end - first;
  }

  line(token: string, index: number): string {
    return this.#lines.get(`${token} ${(this.#spans.get(token)?.first ?? 0) + index}`) ?? '';
  }

  add(token: string, line: string): void {
    const span = this.#spans.get(token) ?? { first: 0, end: 0 };
    this.#spans.set(token, span);
    this.#lines.set(`${token} ${span.end++}`, line);
  }

  /** Deletes all but the last `keep` lines. */
  trim(token: string, keep: number): void {
    const span = this.#spans.size === 0 ? undefined : this.#spans.get(token);
    if (!span) return;
    while (span.end - span.first > keep) this.#lines.delete(`${token} ${span.first++}`);
    if (span.first === span.end) this.#spans.delete(token);
  }
}
