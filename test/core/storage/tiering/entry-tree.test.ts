import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  EMPTY_REMOTE_LOG,
  type RemoteContent,
  type RemoteEntry,
} from '../../../../src/core/cluster/metadata/sections/remote-logs.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/cluster/metadata/snapshot.ts';
import {
  isReferenced,
  MANIFEST_ENTRIES,
  segmentsWhere,
  startBySize,
  startByTime,
  summaryOf,
  trimmed,
  withoutDeleted,
  withSegment,
} from '../../../../src/core/storage/tiering/entry-tree.ts';
import { Manifests } from '../../../../src/core/storage/tiering/manifests.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { MemoryObjectStore } from '../object-store/memory-store.ts';

/** A remote tier, and the flat list of all segments that it ever had. */
class Tier {
  readonly store = new MemoryObjectStore();
  readonly manifests = new Manifests(this.store);
  readonly childrenOf = this.manifests.under('p/');
  readonly all: RemoteEntry[] = [];
  content: RemoteContent = EMPTY_REMOTE_LOG;
  #ids = 1e9;

  async add(records: number, sizeBytes: number, writtenMs: number): Promise<void> {
    const newId = () => `${this.#ids++}-0123456789ab`;
    const baseOffset = this.content.endOffset;
    const endOffset = baseOffset + records;
    const segment = {
      level: 0,
      id: newId(),
      baseOffset,
      endOffset,
      sizeBytes,
      objectBytes: sizeBytes,
      maxTimestamp: writtenMs,
      writtenMs,
    };
    this.all.push(segment);
    const entries = await withSegment(this.content.entries, segment, (children) =>
      this.manifests.write('p/', newId(), children),
    );
    this.content = { ...this.content, endOffset, entries };
  }
}

test('lookups, sizes, retention and liveness agree with a flat list of segments', async () => {
  const step = fc.record({
    adds: fc.nat(300),
    trim: fc.nat(500),
    keptBytes: fc.nat(2000),
    ageMs: fc.nat(400),
  });
  const property = fc.property(fc.array(step, { minLength: 1, maxLength: 3 }), async (steps) => {
    const tier = new Tier();
    const { all, childrenOf } = tier;
    for (const { adds, trim, keptBytes, ageMs } of steps) {
      for (let i = 0; i < adds; i++) await tier.add(1 + (i % 3), 1 + (i % 7), all.length + ((i * 13) % 29));
      const content = trimmed(tier.content, tier.content.startOffset + trim, 0);
      const { startOffset, endOffset } = content;
      const isLive = (entry: RemoteEntry) => entry.endOffset > startOffset;
      const live = all.filter(isLive);
      const startAt = (first?: RemoteEntry) => Math.max(startOffset, first?.baseOffset ?? endOffset);

      const found: string[] = [];
      for await (const { id } of segmentsWhere(content.entries, childrenOf, isLive)) found.push(id);
      expect(found).toEqual(live.map(({ id }) => id));
      expect(await Promise.all(all.map((each) => isReferenced(content, each, childrenOf)))).toEqual(
        all.map(isLive),
      );
      const cutoffMs = all.length - ageMs;
      expect(await startByTime(content, cutoffMs, childrenOf)).toBe(
        startAt(live.find(({ writtenMs }) => writtenMs >= cutoffMs)),
      );
      expect(await startBySize(content, keptBytes, childrenOf)).toBe(
        startAt(live.find((_, i) => summaryOf(live.slice(i + 1)).sizeBytes < keptBytes)),
      );
      const entries = await withoutDeleted(content.entries, startOffset, childrenOf);
      expect(summaryOf(entries)).toEqual(summaryOf(live));
      expect(entries.length).toBeLessThan(3 * MANIFEST_ENTRIES);
      tier.content = adds % 2 === 0 ? content : { ...content, entries };
    }
  });
  await fc.assert(property, { numRuns: 30 });
});

test.each([
  [1000, 1000, 2.5],
  [10_000, 100, 8],
])(
  '%i partitions of %i segments need less than %f MB of metadata',
  async (partitions, segments, megabytes) => {
    const tier = new Tier();
    for (let i = 0; i < segments; i++) await tier.add(1e6, 2 ** 28, 1.8e12 + i);
    const state = {
      ...EMPTY_REMOTE_LOG,
      ...tier.content,
      type: 'RemoteLog',
      topicId: 'A'.repeat(22),
    } as const;
    const records = Array.from({ length: partitions }, (_, partition) => ({ ...state, partition }));
    const image = EMPTY_IMAGE.apply([{ type: 'CatalogueLevel', level: 13 }, ...records], 1);
    const snapshot = Buffer.concat([...encodeSnapshot(image)]);
    expect(snapshot.length).toBeLessThan(megabytes * 1e6);
    expect(decodeSnapshot(snapshot, 1, EMPTY_IMAGE).remoteLogs.get(state.topicId)?.get(7)).toEqual(
      tier.content,
    );
  },
);

test('any changed byte of a manifest is reported by name, and the failure is not cached', async () => {
  const tier = new Tier();
  for (let i = 0; i < MANIFEST_ENTRIES; i++) await tier.add(1, 1, 1);
  const manifest = tier.content.entries[0] as RemoteEntry;
  expect(tier.store.objects.size).toBe(1);
  for (const [objectName, { bytes }] of tier.store.objects)
    for (const [i, byte] of bytes.entries()) {
      bytes[i] = byte ^ 1;
      await expect(tier.childrenOf(manifest)).rejects.toMatchObject({ kind: 'corrupt', objectName });
      bytes[i] = byte;
    }
  expect(await tier.childrenOf(manifest)).toEqual(tier.all);
});
