/** What the parents of a queue know of their children. Each link is one record. */

import * as z from 'zod';
import { CHILD_STATES, type ChildState } from '../../protocol/job-calls.ts';
import { END, type Key } from '../../trees/keys.ts';
import { StoredMap, type StoredMaps } from './stored-maps.ts';

const link = z.object({ state: z.enum(CHILD_STATES), text: z.string().optional() });

interface Parent {
  readonly token: string;
}

export class ChildLinks {
  /** By the parent's token, a space, and the child's key. Those in one state are in the order of their last change. */
  readonly map: StoredMap<z.infer<typeof link>>;

  constructor(maps: StoredMaps) {
    this.map = new StoredMap(maps, 'child', link, {
      orderOf: (key, { state }) =>
        key.includes(' ') ? [key.slice(0, key.indexOf(' ')), state, maps.trees.nextSequence()] : undefined,
    });
  }

  /** Counts the children in one state, or in any. */
  count({ token }: Parent, state?: ChildState): number {
    return this.map.places.count(state ? [token, state] : [token]);
  }

  /** Counts the children in one queue. It can miss those with very long keys. */
  countIn({ token }: Parent, queue: string): number {
    return this.map.rankOf(`${token} ${queue};`) - this.map.rankOf(`${token} ${queue}:`);
  }

  /** Returns some keys of the children, in an order that does not depend on their states. */
  sorted(parent: Parent, start: number, countMax: number): string[] {
    const first = this.map.rankOf(`${parent.token} `);
    return this.map
      .sortedKeys(first + start, first + Math.min(start + countMax, this.count(parent)))
      .map((key) => key.slice(parent.token.length + 1));
  }

  /** Returns the next child in the order in which BullMQ removes them: completed, ignored, failed, pending. */
  first(parent: Parent): [key: string, state: ChildState] | undefined {
    const { map } = this;
    const place = map.placeAt(map.places.rank([parent.token]));
    if (place?.[0] !== parent.token) return undefined;
    // The places are in alphabetical order.
    if (place[1] === 'failed' && this.count(parent, 'ignored') > 0)
      return [this.keyAt(parent, 'ignored', 0), 'ignored'];
    return [map.keyAt(place).slice(parent.token.length + 1), place[1] as ChildState];
  }

  keyAt({ token }: Parent, state: ChildState, index: number): string {
    const { map } = this;
    return map.keyAt(map.placeAt(map.places.rank([token, state]) + index) as Key).slice(token.length + 1);
  }

  /** Yields the keys of the children in one state. */
  *keys({ token }: Parent, state: ChildState): Generator<string> {
    for (const key of this.map.keys([token, state], [token, state, END])) yield key.slice(token.length + 1);
  }

  /** Returns the key of a child, with its result or error. */
  at({ token }: Parent, state: ChildState, index: number): [key: string, text: string | null] {
    const { map } = this;
    const place = map.placeAt(map.places.rank([token, state]) + index) as Key;
    return [map.keyAt(place).slice(token.length + 1), map.valueAt(place)?.text ?? null];
  }

  stateOf({ token }: Parent, child: string): ChildState | undefined {
    return this.map.orderOf(`${token} ${child}`)?.[1] as ChildState | undefined;
  }

  /** Without a state, the parent forgets the child. */
  set({ token }: Parent, child: string, state: ChildState | undefined, text?: string): void {
    if (state) this.map.set(`${token} ${child}`, { state, text });
    else this.map.delete(`${token} ${child}`);
  }
}
