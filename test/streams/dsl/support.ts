/** Reads the outputs and the stores of a `TestDriver`. */

import { onTestFinished, vi } from 'vitest';
import type { TestDriver } from '../../../src/streams/index.ts';
import { MemoryBackend } from '../../../src/streams/state/backend.ts';

/** Applies the new records of a topic to `rows`, as a page or a sink would. */
export function foldOutput(driver: TestDriver, topic: string, rows = new Map<unknown, unknown>()) {
  for (const { key, value } of driver.read(topic)) value === null ? rows.delete(key) : rows.set(key, value);
  return rows;
}

export function groupBy<T, K>(items: Iterable<T>, keyOf: (item: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  for (const item of items) groups.set(keyOf(item), [...(groups.get(keyOf(item)) ?? []), item]);
  return groups;
}

/** Watches the stores in which aggregates keep sets of values, from now on. */
export function watchSets() {
  const [get, put] = [vi.spyOn(MemoryBackend.prototype, 'get'), vi.spyOn(MemoryBackend.prototype, 'put')];
  onTestFinished(() => void vi.restoreAllMocks());
  get.mockClear();
  put.mockClear();
  const isEntry = ([key]: [string, ...unknown[]]) => key.startsWith('\uFDD1{');
  const stores = () =>
    new Set(put.mock.contexts.filter((_, i) => isEntry(put.mock.calls[i])) as MemoryBackend[]);
  return {
    reads: () => get.mock.calls.filter(isEntry).length,
    writes: () => put.mock.calls.filter(isEntry).length,
    /** Returns all rows of those stores. */
    rows: () => [...stores()].flatMap((store) => store.range('', undefined, Number.POSITIVE_INFINITY)),
  };
}
