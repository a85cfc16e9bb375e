/** Compares lookups with a plain reading of the log, after random changes, crashes and corruption of index files. */

import { expect, test } from 'vitest';
import { COMPRESSION } from '../../../../../src/core/protocol/codecs/compression.ts';
import type { LogDirectory } from '../../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../../src/core/storage/log/partition-log.ts';
import { MemoryTier, TIERING } from '../memory-tier.ts';
import { TestNode, TOPIC } from '../support.ts';
import {
  endTransaction,
  everyRecord,
  find,
  keyFiles,
  type Lookup,
  put,
  type Row,
  type Stored,
  settleIndex,
} from './support.ts';

const LONG = 'l'.repeat(300);
const PREFIXES = ['', 'a', 'a/', 'a/1', 'b/', '\xff', LONG.slice(0, 256), `${LONG}1`];

class History {
  readonly node: TestNode;
  directory!: LogDirectory;
  log!: PartitionLog;
  #epoch = 0;
  #values = 0;
  #isEnabled = true;
  /** The committed records that were only in the remote tier at the last truncation. They outlast their markers. */
  #offloaded = { records: [] as Stored[], endOffset: 0 };
  readonly #keyCount: number;
  readonly #remote: MemoryTier | undefined;

  constructor(seed: number) {
    const config = {
      hasKeyIndex: true,
      ...(seed % 4 === 3 && { tiering: TIERING }),
      segmentBytes: [2000, 20_000, 2 ** 20][seed % 3] as number,
      isCompacted: seed % 2 === 0,
      retentionBytes: seed % 5 === 0 ? 30_000 : -1,
      minCleanableDirtyRatio: 0,
      deleteRetentionMs: 1000,
      flush: seed % 7 === 0 ? ('os' as const) : ('sync' as const),
    };
    const limits = {
      compactionIntervalMs: 1e9,
      retentionIntervalMs: 1e9,
      keyIndexMemoryBytesMax: seed % 4 < 2 ? 1000 : 2 ** 20,
    };
    this.node = new TestNode(seed, config, limits);
    this.#remote = config.tiering && new MemoryTier();
    this.node.policy.remoteOf = () => this.#remote;
    this.#keyCount = seed % 11 < 5 ? 5 : 200;
  }

  below(count: number): number {
    return Math.floor(this.node.node.platform.random.float() * count);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)] as Item;
  }

  key(): string {
    if (this.below(20) === 0) return this.pick(['', 'a', 'a\0', '\xff\xff']);
    return `${this.pick(['a/', 'a/', 'b/', 'b/', 'c', LONG])}${this.below(this.#keyCount)}`;
  }

  async open(): Promise<void> {
    const { node } = this;
    this.directory = await node.open();
    this.log = await node.settle(this.directory.create(TOPIC, 0, node.config));
    this.#configure();
    this.#epoch++;
  }

  async step(): Promise<void> {
    const { node, log } = this;
    const choice = this.below(100);
    if (choice < 40) this.#append();
    else if (choice < 48) endTransaction(log, 1 + this.below(2), this.below(2) === 0, this.#epoch);
    else if (choice < 62) await this.#commit();
    else if (choice < 70) await node.world.run(node.world.nowMs + this.pick([1, 101, 102, 105, 210, 1500]));
    else if (choice < 73) await this.#truncate();
    else if (choice < 77) await (this.#remote ? this.#offload(this.#remote) : this.#compact());
    else if (choice < 79) await node.settle(log.retention.apply(1000));
    else if (choice < 80) await node.settle(log.advanceLogStartOffset(this.below(log.highWatermark)));
    else if (choice < 83) await this.#restart();
    else if (choice < 86) this.#corrupt();
    else if (choice < 87) this.#toggle();
    else await this.check();
  }

  async check(): Promise<void> {
    const { node, log } = this;
    const [start, end] = [log.logStartOffset, log.highWatermark];
    const from = this.below(2) === 0 ? start : start + this.below(end - start);
    const lookup: Lookup = {
      keys: Array.from({ length: this.below(4) }, () => this.key()),
      prefixes: Array.from({ length: this.below(3) }, () => this.pick(PREFIXES)),
      isBackward: this.below(2) === 0,
      newestOnly: this.below(2) === 0,
      isReadCommitted: this.below(4) > 0,
      maxRecords: this.pick([3, 40, 10_000]),
      responseBytes: this.pick([1000, 2 ** 20]),
      catchUpBytes: this.pick([0, 2 ** 24, 2 ** 24]),
      from,
      to: this.below(2) === 0 ? end : from + this.below(end - from),
    };
    const { records } = await node.settle(find(log, lookup));
    const expected = matching(await this.#everyRecord(lookup.isReadCommitted === true), lookup);
    if (lookup.isBackward) records.reverse();
    const offsets = new Set(records.map(({ offset }) => offset));
    // `newestOnly` permits omitting a replaced record, and nothing else.
    const newest = new Map(expected.map(({ key, offset }) => [key, offset]));
    const isNeeded = ({ key, offset }: Stored) =>
      !lookup.newestOnly || key === null || newest.get(key) === offset || offsets.has(offset);
    expect(records, JSON.stringify(lookup)).toEqual(expected.filter(isNeeded));
  }

  async #everyRecord(isReadCommitted: boolean): Promise<Stored[]> {
    const { node, log } = this;
    const read = await node.settle(everyRecord(log, isReadCommitted));
    if (!isReadCommitted) return read;
    return [
      ...this.#offloaded.records.filter(({ offset }) => offset >= log.logStartOffset),
      ...read.filter(({ offset }) => offset >= this.#offloaded.endOffset),
    ];
  }

  #append(): void {
    const { isCompacted } = this.node.config;
    const rows = Array.from({ length: this.pick([1, 1, 3, 10, 120]) }, (): Row => {
      const key = !isCompacted && this.below(10) === 0 ? null : this.key();
      return [key, this.below(8) === 0 ? null : `value ${this.#values++}`];
    });
    put(this.log, rows, {
      epoch: this.#epoch,
      compression: this.below(4) === 0 ? COMPRESSION.gzip : COMPRESSION.none,
      producerId: this.below(4) === 0 ? 1 + this.below(2) : undefined,
    });
  }

  async #commit(): Promise<void> {
    await this.node.sync(this.log);
    this.log.setHighWatermark(this.log.logEndOffset);
  }

  /** Truncates committed records too, as after an unclean election. */
  async #truncate(): Promise<void> {
    const { log } = this;
    if (this.#remote) {
      const endOffset = Math.min(log.localLogStartOffset, log.highWatermark);
      const records = (await this.#everyRecord(true)).filter(({ offset }) => offset < endOffset);
      this.#offloaded = { records, endOffset };
    }
    await this.node.settle(
      log.truncateTo(
        Math.max(log.localLogStartOffset, this.#remote?.endOffset ?? 0, log.logEndOffset - this.below(150)),
      ),
    );
    this.#epoch++;
  }

  async #offload(remote: MemoryTier): Promise<void> {
    const { node, log } = this;
    // A power loss must not take uploaded records from the only replica.
    if (node.config.flush === 'os') return;
    await this.#commit();
    await node.settle(remote.upload(log));
    await node.settle(log.retention.apply(1e12));
  }

  /** Compaction never changes the value of a key, so a lookup that runs beside it must not notice it. */
  async #compact(): Promise<void> {
    const { node, log } = this;
    const valuesOf = (records: readonly Stored[]) =>
      new Map(
        [...new Map(records.map(({ key, value }) => [key, value]))].filter(([, value]) => value !== null),
      );
    const expected = valuesOf(await this.#everyRecord(true));
    let isRunning = true;
    const compaction = this.directory.compact(Math.floor(node.world.nowMs)).finally(() => {
      isRunning = false;
    });
    for (let lookups = 0; lookups < 5 && isRunning && node.config.isCompacted; lookups++) {
      await node.world.run(node.world.nowMs + this.below(10));
      const { records } = await node.settle(find(log, { prefixes: [''], newestOnly: true }));
      expect(valuesOf(records)).toEqual(expected);
    }
    await node.settle(compaction);
  }

  async #restart(): Promise<void> {
    const kind = this.pick(['process', 'power', 'clean'] as const);
    if (kind === 'clean') await this.node.settle(this.directory.close());
    this.node.crash(kind === 'power' ? 'power' : 'process');
    await this.open();
  }

  #corrupt(): void {
    const { disk } = this.node.node;
    const path = this.pick(keyFiles(this.node));
    const size = disk.files().get(path) ?? 0;
    if (size > 0) disk.rot(path, this.below(size), 1 << this.below(8));
  }

  #toggle(): void {
    this.#isEnabled = !this.#isEnabled;
    this.#configure();
  }

  #configure(): void {
    this.log.setConfig({ ...this.node.config, hasKeyIndex: this.#isEnabled });
  }
}

function matching(
  records: readonly Stored[],
  { keys = [], prefixes = [], from = 0, to = 0 }: Lookup,
): Stored[] {
  const matches = (key: string | null) =>
    keys.length + prefixes.length === 0 ||
    (key !== null && (keys.includes(key) || prefixes.some((prefix) => key.startsWith(prefix))));
  return records.filter(({ key, offset }) => offset >= from && offset < to && matches(key));
}

async function run(seed: number): Promise<void> {
  const history = new History(seed);
  await history.open();
  for (let step = 0; step < 150; step++) await history.step();
  const { node, log } = history;
  log.setConfig(node.config);
  await settleIndex(node, log);
  expect(log.keys.lagBytes).toBe(0);
  for (let check = 0; check < 5; check++) await history.check();
  // No file is left that the index does not use.
  await settleIndex(node, log);
  const fileBytes = keyFiles(node).reduce((sum, path) => sum + (node.node.disk.files().get(path) ?? 0), 0);
  expect(fileBytes).toBeLessThanOrEqual(log.keys.sizeBytes);
  expect(node.node.crashes).toEqual([]);
}

test('lookups agree with a plain reading of the log', async () => {
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + Number(process.env.LOG_RUNS ?? 24); seed++)
    await run(seed).catch((error: unknown) => {
      throw new Error(`SEED=${seed} LOG_RUNS=1`, { cause: error });
    });
});
