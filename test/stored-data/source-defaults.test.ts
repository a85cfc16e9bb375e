/** The fixture has the keys of a source that b49bbf1d created, after its conversion to version 2. Never regenerate it. */
import { expect, test } from 'vitest';
import { type Settings, settingsOf } from '../../src/connectors/sources/settings.ts';
import { StateStore } from '../../src/connectors/sources/state-store.ts';
import { startCluster } from '../../src/testing/index.ts';
import converted from './source-defaults-1.json' with { type: 'json' };
import earlier from './source-state-2.json' with { type: 'json' };

const REVISION_1 = { onMigration: 'stale', onRejectedRow: 'stop', onSlotLost: 'stop', guard: false };
const REVISION_2 = {
  onMigration: 'snapshot',
  onRejectedRow: 'dead-letter',
  onSlotLost: 'recreate',
  guard: undefined,
};

async function opened(records: Record<string, object>): Promise<StateStore> {
  const settings = settingsOf(earlier.config);
  const topic = settings.stateTopic;
  await using cluster = await startCluster({ topics: [{ name: topic, partitions: 1 }] });
  const client = cluster.client();
  await client
    .producer()
    .sendMany(Object.entries(records).map(([key, value]) => ({ topic, key, value: JSON.stringify(value) })));
  return (await StateStore.read({ client, settings })) ?? expect.unreachable();
}

const settingsIn = (store: StateStore, keys: object = {}): Settings =>
  store.withStoredDefaults({ settings: settingsOf({ ...earlier.config, ...keys }) }).settings;

test('a stored revision is read, and survives a rewrite of its key', async () => {
  const store = await opened(converted);
  expect(settingsIn(store)).toMatchObject(REVISION_1);
  store.update({});
  expect(JSON.parse(new Map(store.takeChanges()).get('tables') ?? '')).toEqual(converted.tables);
});

test('version 1 has revision 1, even after keys of version 2', async () => {
  expect(settingsIn(await opened({ ...earlier.records, state: earlier.released }))).toMatchObject(REVISION_1);
});

test('version 2 without a revision has revision 2, and so has a new source', async () => {
  for (const store of [await opened(earlier.records), new StateStore()]) {
    expect(settingsIn(store)).toMatchObject(REVISION_2);
    expect(settingsIn(store).tables).toMatchObject(
      Array(3).fill({ onMigration: 'snapshot', isRequired: false }),
    );
  }
});

test('a key in the config takes precedence, and an undefined one does not', async () => {
  const store = await opened(converted);
  expect(settingsIn(store, { ...REVISION_2, guard: true })).toMatchObject({ ...REVISION_2, guard: true });
  expect(settingsIn(store, { onMigration: undefined, onRejectedRow: undefined })).toMatchObject(REVISION_1);
  const tables = ['a', { table: 'b', onMigration: 'snapshot' }, 'c*'];
  expect(settingsIn(store, { tables }).tables).toMatchObject([
    { onMigration: 'stale', isRequired: true },
    { onMigration: 'snapshot', isRequired: false },
    { onMigration: 'stale', isRequired: false },
  ]);
});

test('an unknown revision is rejected', async () => {
  const tables = { ...converted.tables, defaults: 3 };
  await expect(opened({ ...converted, tables })).rejects.toMatchObject({ code: 'POSITION_LOST' });
});
