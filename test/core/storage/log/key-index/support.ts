/** Writes keyed records to a log, and reads them both by lookups and by decoding every batch. */

import { expect } from 'vitest';
import { silentLogger } from '../../../../../src/core/client/cluster/rpc.ts';
import {
  COMPRESSION,
  type CompressionId,
  loadCompressor,
  setCodecLoader,
} from '../../../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../../../src/core/protocol/codecs/native.ts';
import { ATTRIBUTE, verifyBatch } from '../../../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../../../src/core/protocol/records/record-decoder.ts';
import { readMarker } from '../../../../../src/core/protocol/records/transaction-marker.ts';
import { type KeyQuery, KeySelection } from '../../../../../src/core/storage/log/keys/key-query.ts';
import { lookUp } from '../../../../../src/core/storage/log/keys/lookup.ts';
import type { PartitionLog } from '../../../../../src/core/storage/log/partition-log.ts';
import { PARTITION_DIR, TestNode, TOPIC } from '../support.ts';

setCodecLoader(nodeCodecs(silentLogger));
await loadCompressor(COMPRESSION.gzip);

export type Row = readonly [key: string | null, value: string | null];

export interface Stored {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
}

const bytesOf = (text: string | null) => (text === null ? null : Buffer.from(text, 'latin1'));
const textOf = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString('latin1');

const storedIn = (batch: Uint8Array): Stored[] =>
  decodeRecords(batch).map(({ offset, timestamp, key, value }) => ({
    offset,
    timestamp,
    key: textOf(key),
    value: textOf(value),
  }));

interface PutOptions {
  readonly epoch?: number;
  readonly nowMs?: number;
  readonly compression?: CompressionId;
  /** Makes the batch transactional. */
  readonly producerId?: number | undefined;
}

export function put(log: PartitionLog, rows: readonly Row[], options: PutOptions = {}): void {
  const { epoch = 0, nowMs = 1000, compression = COMPRESSION.none, producerId } = options;
  const transactional = producerId !== undefined;
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 26, compression, transactional });
  for (const [index, [key, value]] of rows.entries())
    builder.tryAppend({ timestamp: nowMs - (index % 3), key: bytesOf(key), value: bytesOf(value) });
  if (!transactional) {
    log.appendAsLeader(builder.build(), epoch, nowMs);
    return;
  }
  const entry = log.producer(producerId);
  const baseSequence = (entry?.batches.at(-1)?.lastSequence ?? -1) + 1;
  const batch = builder.build({ producerId, producerEpoch: 0, baseSequence });
  log.appendAsLeader(batch, epoch, nowMs, { verification: { entry } });
}

export function endTransaction(log: PartitionLog, producerId: number, isCommit: boolean, epoch = 0): void {
  const marker = { producerId, producerEpoch: 0, isCommit, coordinatorEpoch: 0, transactionVersion: 1 };
  log.appendMarker(marker, epoch, 1000);
}

/** Returns the records below the high watermark. It decides by the markers which are committed. */
export async function everyRecord(log: PartitionLog, isReadCommitted: boolean): Promise<Stored[]> {
  const visible: Stored[] = [];
  const open = new Map<number, Stored[]>();
  for (let offset = log.logStartOffset; offset < log.logEndOffset;) {
    const { records, nextOffset } = await log.read(offset, 2 ** 20, log.logEndOffset);
    for (const batch of records) {
      const { attributes, producerId } = verifyBatch(batch);
      if ((attributes & ATTRIBUTE.control) !== 0) {
        if (readMarker(batch)?.isCommit) visible.push(...(open.get(producerId) ?? []));
        open.delete(producerId);
      } else if (isReadCommitted && (attributes & ATTRIBUTE.transactional) !== 0)
        open.set(producerId, [...(open.get(producerId) ?? []), ...storedIn(batch)]);
      else for (const record of storedIn(batch)) visible.push(record);
    }
    offset = nextOffset;
  }
  return visible
    .filter(({ offset }) => offset >= log.logStartOffset && offset < log.highWatermark)
    .sort((a, b) => a.offset - b.offset);
}

export interface Lookup extends Partial<Omit<KeyQuery, 'filter'>> {
  readonly keys?: readonly string[];
  readonly prefixes?: readonly string[];
  readonly from?: number;
  readonly to?: number;
  readonly responseBytes?: number;
  readonly catchUpBytes?: number;
}

/** Reads all pages of a lookup. */
export async function find(log: PartitionLog, lookup: Lookup) {
  const { keys = [], prefixes = [], responseBytes = 2 ** 20, catchUpBytes = 2 ** 24 } = lookup;
  const { isBackward = false, newestOnly = false, isReadCommitted = true, maxRecords = 10_000 } = lookup;
  const filter = keys.length + prefixes.length === 0 ? undefined : new KeySelection({ keys, prefixes });
  const query = { filter, isBackward, newestOnly, isReadCommitted, skipsOpenTransactions: true, maxRecords };
  const found = { records: [] as Stored[], pages: 0, scannedBytes: 0, workBytes: 0 };
  const chargeScan = (bytes: number) => {
    found.scannedBytes += bytes;
    return undefined;
  };
  let { from = log.logStartOffset, to = log.highWatermark } = lookup;
  for (let isComplete = false; !isComplete; found.pages++) {
    const budget = {
      responseBytes,
      workBytes: 2 ** 22,
      catchUpBytesMax: catchUpBytes,
      catchUpBytes: 0,
      paceScan: chargeScan,
      chargeScan,
    };
    const page = await lookUp(log, query, from, to, budget);
    if (page.records.length > maxRecords) throw new Error('the page has too many records');
    for (const batch of page.records) {
      const { baseOffset, partitionLeaderEpoch } = verifyBatch(batch);
      if (partitionLeaderEpoch !== log.epochAt(baseOffset)) throw new Error('the leader epoch is wrong');
      found.records.push(...storedIn(batch));
    }
    found.workBytes += 2 ** 22 - budget.workBytes;
    [from, to] = isBackward ? [from, page.nextOffset] : [page.nextOffset, to];
    isComplete = page.isComplete;
  }
  return found;
}

/** Returns the value of a key's newest record: null for a tombstone, and undefined if it has none. */
export async function get(log: PartitionLog, key: string): Promise<string | null | undefined> {
  return (await find(log, { keys: [key], isBackward: true, newestOnly: true })).records[0]?.value;
}

export const keyFiles = (node: TestNode): string[] =>
  [...node.node.disk.files().keys()].filter(
    (path) => path.startsWith(PARTITION_DIR) && path.endsWith('.keys'),
  );

/** Commits all records, and lets the background work finish. */
export async function settleIndex(node: TestNode, log: PartitionLog): Promise<void> {
  await node.sync(log);
  log.setHighWatermark(log.logEndOffset);
  await node.world.runUntil(() => log.keys.lagBytes === 0, 60_000);
  await node.world.run(node.world.nowMs + 3000);
}

/** Without memory for runs, every run is a file. */
export const IN_FILES = { keyIndexMemoryBytesMax: 0, compactionIntervalMs: 1e9, retentionIntervalMs: 1e9 };

/** Corrupts one byte of an index file at a time, and checks that a restart finds the key and replaces the file. */
export async function expectRebuildsAfterCorruption(
  positionsIn: (sizeBytes: number) => number[],
): Promise<void> {
  const node = new TestNode(1, { hasKeyIndex: true }, IN_FILES);
  const first = await node.settle((await node.open()).create(TOPIC, 0, node.config));
  put(
    first,
    [0, 1, 2].map((index): Row => [`key ${index}`, `v${index}`]),
  );
  await settleIndex(node, first);
  const sizeOf = (path = '') => node.node.disk.files().get(path) ?? 0;
  const sizeBytes = sizeOf(keyFiles(node)[0]);
  expect(sizeBytes).toBeGreaterThan(0);
  for (const position of positionsIn(sizeBytes)) {
    const [path = ''] = keyFiles(node);
    expect(sizeOf(path)).toBe(sizeBytes);
    node.node.disk.rot(path, position);
    const log = await node.reopenLog('process');
    log.setHighWatermark(3);
    expect(await node.settle(get(log, 'key 1')), `byte ${position}`).toBe('v1');
    await settleIndex(node, log);
    expect(keyFiles(node)).toHaveLength(1);
    expect(keyFiles(node), `byte ${position}`).not.toContain(path);
  }
}
