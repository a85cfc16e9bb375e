/** The log lines of jobs, by token. Each line is one record. */

import * as z from 'zod';
import { END } from '../../trees/keys.ts';
import { StoredMap, type StoredMaps } from './stored-maps.ts';

export class JobLogs {
  /** By the token, a space, and the number of the line. */
  readonly lines: StoredMap<string>;

  constructor(maps: StoredMaps) {
    this.lines = new StoredMap(maps, 'log', z.string(), {
      orderOf(key) {
        const [, token, number] = /^(\S+) (\d{1,15})$/.exec(key) ?? [];
        return token === undefined ? undefined : [token, Number(number)];
      },
    });
  }

  count(token: string): number {
    return this.lines.places.count([token]);
  }

  line(token: string, index: number): string {
    const { lines } = this;
    return lines.valueAt(lines.placeAt(lines.places.rank([token]) + index) ?? []) ?? '';
  }

  add(token: string, line: string): void {
    const { lines } = this;
    const [owner, number] = lines.placeAt(lines.places.rank([token, END]) - 1) ?? [];
    lines.set(`${token} ${owner === token ? Number(number) + 1 : 0}`, line);
  }

  /** Deletes the first line unless it is among the last `keep`. Returns true if there are more such lines. */
  trimOne(token: string, keep: number): boolean {
    const excess = this.count(token) - keep;
    if (excess > 0) this.lines.delete(this.lines.keys([token]).next().value);
    return excess > 1;
  }
}
