/**
 * Lists of members in a store, which need neither memory nor range scans. The members of a list have the positions 0
 * to its size, and the last one takes the place of one that is removed.
 */

import type { Row, Store } from './store.ts';

type Member<V> = readonly [id: string, value: V];
/** The note is small and changes often, so it is not stored with the value. */
type Entry = readonly [position: number, note?: string];

const sizeKey = (list: string): string => `n${list}`;
const memberKey = (list: string, position: number): string => `m${position}/${list}`;
const entryKey = (list: string, id: string): string => `p${list.length}/${list}${id}`;

export class MemberLists<V> {
  readonly #store: Store;

  /** The keys of the store that start with `m`, `n` or `p` belong to the lists. */
  constructor(store: Store) {
    this.#store = store;
  }

  sizeOf(list: string): number {
    return (this.#store.get(sizeKey(list))?.[1] as number | undefined) ?? 0;
  }

  /** A walk from the last position down visits every member that stays, even if others come and go meanwhile. */
  at(list: string, position: number): Row<Member<V>> {
    return this.#store.require(memberKey(list, position)) as Row<Member<V>>;
  }

  /** Returns the member that a key of the store stands for. Each member has one such key, which never changes. */
  memberOf(key: string): [list: string, position: number] | undefined {
    const entry = key.startsWith('p') ? this.#entry(key) : undefined;
    const start = key.indexOf('/') + 1;
    return entry && [key.slice(start, start + Number(key.slice(1, start - 1))), entry[0]];
  }

  set(list: string, id: string, timestamp: number, value: V): void {
    let position = this.#entry(entryKey(list, id))?.[0];
    if (position === undefined) {
      position = this.sizeOf(list);
      this.#store.set(sizeKey(list), [0, position + 1]);
      this.#store.set(entryKey(list, id), [0, [position]]);
    }
    this.#store.set(memberKey(list, position), [timestamp, [id, value]]);
  }

  /** Sets the note of a member, and returns true if it has changed. */
  note(list: string, id: string, note: string): boolean {
    const [position, before] = this.#store.require(entryKey(list, id))[1] as Entry;
    if (note !== before) this.#store.set(entryKey(list, id), [0, [position, note]]);
    return note !== before;
  }

  delete(list: string, id: string): void {
    const store = this.#store;
    const position = this.#entry(entryKey(list, id))?.[0];
    if (position === undefined) return;
    const last = this.sizeOf(list) - 1;
    if (position < last) {
      const moved = this.at(list, last);
      const key = entryKey(list, moved[1][0]);
      store.set(memberKey(list, position), moved);
      store.set(key, [0, (store.require(key)[1] as Entry).with(0, position)]);
    }
    store.set(memberKey(list, last), null);
    store.set(entryKey(list, id), null);
    store.set(sizeKey(list), last === 0 ? null : [0, last]);
  }

  #entry(key: string): Entry | undefined {
    return this.#store.get(key)?.[1] as Entry | undefined;
  }
}
