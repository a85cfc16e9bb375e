/** What a restart costs, and what it does with the files of its predecessor. */

import { expect, test, vi } from 'vitest';
import { StateFiles } from '../../../chaos/sim/state-files.ts';
import type { StreamsOptions } from '../../../src/streams/index.ts';
import { ViewUpkeep } from '../../../src/streams/runtime/view-upkeep.ts';
import { counting, each, KEYS, setUp } from './support.ts';

async function view() {
  const t = await setUp();
  const files = new StateFiles();
  const beginScan = vi.spyOn(ViewUpkeep.prototype, 'beginScan');
  const deploy = async (
    factor: number,
    options?: Partial<StreamsOptions>,
    meanwhile?: (rates: { factor: number }) => unknown,
  ) => {
    const rates = { factor };
    beginScan.mockClear();
    const { app, runs, reaches, stop, warnings } = t.launch(
      (app) =>
        app
          .table<number>('in')
          .map((value) => value * rates.factor)
          .to('out'),
      { storage: files.storage(), compression: 'none', ...options },
      2027,
    );
    await runs(2);
    await meanwhile?.(rates);
    await t.wait(2_000);
    await reaches(() => app.metrics().tasks.every(({ lag, isRefreshing }) => lag === 0 && !isRefreshing));
    await stop();
    return { scans: beginScan.mock.calls.length, ...app.metrics(), warnings: JSON.stringify(warnings) };
  };
  await t.send();
  await deploy(1);
  return { ...t, files, deploy };
}

test('a restart restores nothing, and evaluates rows only if a captured variable has changed', async () => {
  const t = await view();
  for (const [factor, scans] of [
    [1, 0],
    [2, 2],
    [2, 0],
    [1, 2],
  ]) {
    expect(await t.deploy(factor)).toMatchObject({ scans, recordsRestored: 0, warnings: '[]' });
    expect(await t.table()).toEqual(each(factor));
  }
});

test('an instance without the files restores, and still evaluates nothing', async () => {
  const t = await view();
  expect(await t.deploy(1, { storage: undefined })).toMatchObject({
    scans: 0,
    recordsRestored: expect.toSatisfy((n) => n >= 16),
  });
});

test('an evaluation that a failure has interrupted is repeated', async () => {
  const t = await view();
  const failing = (app: Parameters<typeof counting>[0]) =>
    app
      .table('in')
      .map(() => expect.unreachable())
      .to('out');
  expect(await t.launch(failing, { codeVersion: 'b' }, 2027).failure()).toMatchObject({
    code: 'OPERATOR_FAILED',
  });
  await t.deploy(2, { codeVersion: 'b' });
  expect(await t.table()).toEqual(each(2));
});

test.each([
  ['is corrupt', '.run'],
  ['are unusable', '.table'],
])('a store that %s is restored', async (warning, extension) => {
  const t = await view();
  for (const [name, bytes] of t.files.contents) if (name.endsWith(extension)) bytes[0] ^= 1;
  expect((await t.deploy(2)).warnings).toContain(warning);
  await t.deploy(3);
  expect(await t.table()).toEqual(each(3));
});

test('a disk that fills up is reported, then stops the instance, and loses nothing', async () => {
  const t = await view();
  t.files.freeBytes = async () => 1_000_000;
  expect((await t.deploy(1)).warnings).toContain('is filling up');
  t.files.beforeChange = () => expect.fail('ENOSPC');
  await t.send(KEYS, 5);
  await expect(t.deploy(1)).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
  t.files.beforeChange = () => {};
  await t.deploy(1);
  expect(await t.table()).toEqual(each(5));
});

test('state in memory is reported at half of its limit', async () => {
  const t = await setUp();
  const instance = t.launch(counting, { stateBytesMax: 2_000 });
  await t.send();
  await instance.processed(8);
  expect(instance.warnings).toEqual([]);
  await t.send([...'ijkl']);
  await instance.processed(12);
  expect(JSON.stringify(instance.warnings)).toContain('passed half of its limit');
});

test('a restart corrects the rows of a variable that has changed while the instance ran', async () => {
  const t = await view();
  await t.deploy(1, {}, (rates) => {
    rates.factor = 2;
    return t.send(KEYS, 3);
  });
  expect(await t.table()).toEqual(each(6));
  await t.deploy(1);
  expect(await t.table()).toEqual(each(3));
});

test('files are discarded if their changelog has newer records below their offset', async () => {
  const t = await view();
  await t.wait(11_000);
  expect(await t.deploy(1)).toMatchObject({ recordsRestored: 0 });
  // The files claim the next offsets too, as they would if the changelog had lost its end.
  const storage = await t.files.storage().open('app', 0);
  for (const partition of [0, 1]) {
    const store = storage?.store('in', partition);
    if (store?.saved) store.save?.({ ...store.saved, offset: store.saved.offset + 2 }, 1e6);
  }
  await t.wait(11_000);
  await t.send(KEYS, 5);
  await t.deploy(1, { storage: undefined });
  await t.deploy(2);
  expect(await t.table()).toEqual(each(10));
});
