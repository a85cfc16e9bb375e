/**
 * The fixture has the state of a source as b49bbf1d wrote it, the catalog of that time, and the keys of version 2 after
 * a lost slot, a rejected row, a migration and a dropped table. Never regenerate it.
 */
import { expect, test } from 'vitest';
import { storedTable } from '../../src/connectors/sources/postgres/last-definition.ts';
import { plan } from '../../src/connectors/sources/postgres/plan.ts';
import { tableOf } from '../../src/connectors/sources/postgres/row-key.ts';
import { settingsOf } from '../../src/connectors/sources/settings.ts';
import { parseTable } from '../../src/connectors/sources/state.ts';
import { StateStore } from '../../src/connectors/sources/state-store.ts';
import { startCluster } from '../../src/testing/index.ts';
import fixture from './source-state-2.json' with { type: 'json' };
import truncated from './source-table-layout.json' with { type: 'json' };

const settings = settingsOf(fixture.config);

async function opened(records: Record<string, object>): Promise<StateStore> {
  await using cluster = await startCluster({ topics: [{ name: settings.stateTopic, partitions: 1 }] });
  const client = cluster.client();
  const topic = settings.stateTopic;
  await client
    .producer()
    .sendMany(Object.entries(records).map(([key, value]) => ({ topic, key, value: JSON.stringify(value) })));
  return (await StateStore.read({ client, settings })) ?? expect.unreachable();
}

test('version 2 is read with all of its fields', async () => {
  const { state, tables, status, ...entries } = fixture.records;
  const store = await opened(fixture.records);
  expect([store.position, store.index, store.tables]).toEqual([
    state.position,
    tables,
    Object.values(entries),
  ]);
  expect(store.takeChanges().map(([key]) => key)).toEqual(['state']);
});

test('version 1 replaces older keys of version 2, and its tables require no snapshot', async () => {
  const store = await opened({ ...fixture.records, state: fixture.released });
  const written = Object.fromEntries(
    store.takeChanges().map(([key, value]) => [key, JSON.parse(value ?? '')]),
  );
  expect((await opened(written)).tables).toEqual(fixture.released.tables);
  expect(written.state.position).toEqual(fixture.released.position);
  for (const [at, definition] of fixture.definitions.entries()) {
    const known = store.tables[at];
    const table = tableOf({ ...definition, settings: settings.tables[at] } as never, known);
    const facts = {
      table,
      topicId: known?.topicId ?? '',
      problems: [],
      empty: new Set<number>(),
      isResynced: false,
    };
    const { snapshot, outdated, fingerprint } = plan(known, facts, settings);
    expect([snapshot, outdated, fingerprint]).toEqual([undefined, undefined, known?.fingerprint]);
  }
});

test('a position keeps what walRetentionMs has stored in it', async () => {
  const { state } = fixture.records;
  const retention = { stateTopicId: 'an id', checkpoints: [{ atMs: 1_790_000_000_000, lsn: '0/1A2B3C' }] };
  const position = { ...state.position, retention };
  expect((await opened({ ...fixture.records, state: { ...state, position } })).position).toEqual(position);
});

test('a table keeps the offsets of a TRUNCATE, and the definition for its backlog', () => {
  const entry = parseTable(JSON.stringify(truncated), settings.stateTopic);
  expect(entry).toEqual(truncated);
  const [table] = settingsOf({ ...fixture.config, tables: [{ table: 't', exclude: ['pin'] }] }).tables;
  expect(storedTable(entry, table)).toMatchObject({
    primaryKey: ['id'],
    isPartitioned: false,
    captured: [{ name: 'id' }, { name: 'name', type: 1043, modifier: 44 }],
  });
  expect(storedTable(entry, { ...table, exclude: ['name'] })).toBeUndefined();
  // A table that took the name has replaced the hidden columns with its own.
  expect(storedTable({ ...entry, hidden: [{ name: 'pin', id: '17000.3' }] }, table)).toBeUndefined();
});
