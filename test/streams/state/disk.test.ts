import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { StateFiles } from '../../../chaos/sim/state-files.ts';
import { CorruptionError } from '../../../src/streams/state/disk/run.ts';
import { DiskTables } from '../../../src/streams/state/disk/tables.ts';

const text = fc
  .array(fc.constantFrom('\0', '\x01', '\x02', '\x03', 'a', '\ud800', '😀', '\uffff'), { maxLength: 3 })
  .map((units) => units.join(''));
const changes = fc.array(fc.tuple(text, fc.option(text, { nil: undefined, freq: 3 })), {
  maxLength: 40,
  size: 'max',
});
const sorted = (rows: Map<string, string | undefined>) =>
  [...rows].filter(([, value]) => value !== undefined).sort(([a], [b]) => (a < b ? -1 : 1));

test('a table has the rows of its note, wherever the process dies', async () => {
  const step = fc.record({ changes, credit: fc.nat(400), diesAfter: fc.nat(40), from: text });
  const property = fc.property(fc.array(step, { minLength: 30 }), (steps) => {
    const files = new StateFiles();
    const death = new Error('killed');
    let tables = new DiskTables(files, 2_000, 8);
    const versions = [new Map<string, string | undefined>()];
    const current = () => versions[Number(tables.notes().get('t') ?? 0)];
    for (const { changes, credit, diesAfter, from } of steps) {
      let left = diesAfter;
      files.beforeChange = () => {
        if (left-- <= 0) throw death;
      };
      const version = versions.push(new Map([...current(), ...changes])) - 1;
      try {
        tables.write('t', new Map(changes), `${version}`);
        tables.merge('t', credit);
        expect(current()).toBe(versions[version]);
      } catch (error) {
        if (error !== death) throw error;
        files.beforeChange = () => {};
        tables = new DiskTables(files, 2_000, 8);
        expect(tables.problems).toEqual([]);
      }
      expect([...tables.entries('t', from)]).toEqual(sorted(current()).filter(([key]) => key >= from));
      expect([...tables.entries('t', '', from)]).toEqual(sorted(current()).filter(([key]) => key < from));
      const keys = [from, ...current().keys()].filter((_, i) => i % 5 === 0);
      expect(keys.map((key) => tables.get('t', key))).toEqual(keys.map((key) => current().get(key)));
    }
  });
  await fc.assert(property, { numRuns: 4 });
});

test('no corrupt byte gives a wrong row', () => {
  const original = new StateFiles();
  const rows = new Map([...'abcdef'].map((key) => [key, key.repeat(4)]));
  new DiskTables(original, 0, 8).write('t', rows, 'note');
  const outcomes = new Set();
  for (const [name, { length }] of original.contents)
    for (let at = 0; at < length; at++) {
      const files = new StateFiles();
      for (const file of original.contents) files.replace(...file);
      files.readAll(name)[at] ^= 0xff;
      const tables = new DiskTables(files, 0);
      outcomes.add(tables.problems.length);
      if (tables.problems.length > 0) expect([files.list(), files.counts.open]).toEqual([[], 0]);
      else
        expect(() => {
          for (const [key, value] of rows) expect(tables.get('t', key)).toBe(value);
        }).toThrow(CorruptionError);
    }
  expect(outcomes).toEqual(new Set([0, 1]));
});

async function filled(rows: number) {
  const files = new StateFiles();
  const open = async () =>
    (await files.storage({ cache: 0, block: 2_048, buffers: 50_000 }).open('app', 0)) ?? expect.unreachable();
  const storage = await open();
  const store = storage.store('s', 0);
  const save = () => store.save?.({ topicId: 't', offset: 0, currentAtMs: 0 }, 0);
  const setAll = (value: (i: number) => string | undefined) => {
    for (let i = 0; i < rows; i++) {
      store.put(`${(i * 7_919) % rows}`, value(i));
      if (i % 100 === 0) save();
    }
    store.flush?.();
    for (let i = 0; i < 100; i++) save();
    return storage.usage?.().bytes ?? 0;
  };
  return { files, open, storage, setAll, bytes: setAll((i) => `${Math.sin(i)}`) };
}

test('with ten times the rows, a start and a lookup read about as much', async () => {
  const costs = async (rows: number) => {
    const { files, open, storage, bytes } = await filled(rows);
    await storage.close();
    expect(files.counts.open).toBe(0);
    expect(files.counts.written).toBeLessThan(10 * bytes);
    files.counts.read = 0;
    expect((await open()).store('s', 0).get('0')).toBe('0');
    return files.counts.read;
  };
  expect(await costs(40_000)).toBeLessThan(3 * (await costs(4_000)));
});

test('replaced and deleted rows give their space back', async () => {
  const { setAll, bytes } = await filled(4_000);
  for (let round = 0; round < 3; round++)
    expect(setAll((i) => `${Math.cos(i + round)}`)).toBeLessThan(1.7 * bytes);
  expect(setAll(() => undefined)).toBeLessThan(bytes / 10);
});
