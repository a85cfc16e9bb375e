/**
 * Corrupts one random byte of a segment, a tiered object or a backup, then backs up and restores through a store
 * with outages. Every record outside the named gaps must be intact, in the restored cluster and in the original.
 */

import { listBackupIds } from '../../../../src/backups/runner/catalog.ts';
import { createBackup } from '../../../../src/backups/runner/create.ts';
import { verifyBackup } from '../../../../src/backups/runner/inspect.ts';
import { type BackupGap, gapsOf, type Manifest } from '../../../../src/backups/runner/manifest.ts';
import { pruneBackups } from '../../../../src/backups/runner/prune.ts';
import { planRestore, runRestore } from '../../../../src/backups/runner/restore/restore.ts';
import { string } from '../../../../src/client/index.ts';
import { acceptRecordLoss } from '../../../../src/core/client/admin/record-loss.ts';
import { FIELD, RECORD_BATCH_HEADER_BYTES } from '../../../../src/core/protocol/records/record-batch.ts';
import { scanBatches } from '../../../../src/core/storage/log/recovery/batch-scan.ts';
import { isStoreError, type ObjectStore } from '../../../../src/core/storage/object-store/object-store.ts';
import { retryingStore } from '../../../../src/core/storage/object-store/retrying-store.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import { SimObjectStore } from '../../../sim/object-store.ts';
import type { Prng } from '../../../sim/prng.ts';
import type { SimWorld } from '../../../sim/world.ts';
import type { WorkloadKind } from '../../workload.ts';
import { LoneNode } from './lone-node.ts';

const OWNERSHIP_DELAY_MS = 1000;
const OUTAGE_MS = 2000;
const BATCH_RECORDS_MAX = 4;
const SEGMENT_BYTES = 2048;
/** An object ends with the first batch that exceeds `SEGMENT_BYTES`. */
const OBJECT_OFFSETS_MAX = 40;
const CONFIG = {
  tieredStorage: { url: 's3://tier', ownershipDelayMs: OWNERSHIP_DELAY_MS },
  limits: { tailCacheBytesMax: 0, retentionCheckMs: 300, tieredUploadIntervalMs: 1000 },
};
const TOPICS: Readonly<Record<string, Record<string, string>>> = {
  plain: {},
  keyed: { 'cleanup.policy': 'compact' },
  tiered: { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' },
};

export const corruptionDrill: WorkloadKind = {
  name: 'corruptionDrill',
  pausesMs: [],
  start: ({ world, random, coverage }) => ({
    stop() {},
    waitingFor: () => [],
    finalCheck: async () => coverage.note('situation', await new CorruptionDrill(world, random).run()),
  }),
};

function check(holds: boolean, rule: string, details: unknown): void {
  if (!holds) throw new InvariantViolation(rule, JSON.stringify(details));
}

export class CorruptionDrill {
  readonly #world: SimWorld;
  readonly #random: Prng;
  readonly #source: LoneNode;
  readonly #backups: SimObjectStore;
  /** The value of each committed record, by topic and offset. */
  readonly #written = new Map(Object.keys(TOPICS).map((topic) => [topic, new Map<number, string>()]));
  #count = 0;
  /** Describes the corrupt byte. */
  #corruption = '';

  constructor(world: SimWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
    this.#source = new LoneNode(world, 'drilled', CONFIG);
    this.#backups = new SimObjectStore(world, 'drilled-backups');
  }

  /** Returns the situation that it has covered. */
  async run(): Promise<string> {
    const source = this.#source;
    await source.start();
    const admin = source.clients.client().admin();
    for (const [name, configs] of Object.entries(TOPICS))
      await admin.createTopic({
        name,
        partitions: 1,
        configs: { 'segment.bytes': `${SEGMENT_BYTES}`, ...configs },
      });
    await this.#write();
    const target = this.#random.pick(['segment', 'segment', 'tiered object', 'backup'] as const);
    if (target === 'backup' || this.#random.chance(0.2)) await this.#backUp();
    const snapshot = this.#random.chance(0.3) ? source.snapshot() : undefined;
    await this.#write();
    if (snapshot) await this.#runCopy(snapshot);
    if (target === 'segment') await this.#corruptSegment();
    if (target === 'tiered object') this.#corruptObject(source.tier, '.segment');
    const backup = await this.#backUp();
    if (target === 'backup') await this.#corruptBackup(backup);
    const gaps = await this.#restore(backup);
    const lost = gaps.reduce((sum, { baseOffset, endOffset }) => sum + endOffset - baseOffset, 0);
    const lostMax = target === 'segment' ? BATCH_RECORDS_MAX : OBJECT_OFFSETS_MAX;
    check(lost <= lostMax, 'gap larger than the corruption', [this.#corruption, gaps]);
    await this.#checkRecords(source, await this.#acceptLosses(gapsOf(backup)));
    return `a corrupt byte in a ${target} costs ${lost > 0 ? 'some' : 'no'} records`;
  }

  /** Writes committed and aborted transactions and plain batches, and waits for their upload. */
  async #write(): Promise<void> {
    const client = this.#source.clients.client();
    const plain = client.producer({ key: string, value: string });
    const transactional = client.producer({ key: string, value: string, transactionalId: 'writer' });
    for (let round = 0; round < 8; round++) {
      const outcome = this.#random.pick(['plain', 'plain', 'commit', 'abort'] as const);
      if (outcome !== 'plain') await transactional.begin();
      for (const [topic, written] of this.#written) {
        const records = Array.from({ length: this.#random.pick([1, 2, BATCH_RECORDS_MAX]) }, () => {
          const key = `${this.#count++}`;
          return { topic, key, value: key.padEnd(this.#random.pick([20, 150]), '.') };
        });
        const producer = outcome === 'plain' ? plain : transactional;
        const sent = await Promise.all(records.map((record) => producer.send(record)));
        if (outcome !== 'abort')
          for (const [at, { offset }] of sent.entries()) written.set(offset, records[at]?.value ?? '');
      }
      if (outcome !== 'plain') await transactional[outcome]();
    }
    await client.close();
    await this.#source.clients.sleep(2500);
  }

  /** Runs an older copy with the same address, which deletes the tiered topic while the original is stopped. */
  async #runCopy(snapshot: ReturnType<LoneNode['snapshot']>): Promise<void> {
    const source = this.#source;
    const original = source.snapshot();
    const needed = [...source.tier.objects.keys()].filter((name) => name.endsWith('.segment'));
    await source.startFrom(snapshot);
    await source.clients.client().admin().deleteTopics(['tiered']);
    await source.clients.sleep(3 * OWNERSHIP_DELAY_MS);
    const deleted = needed.filter((name) => !source.tier.objects.has(name));
    check(deleted.length === 0, "a copy deleted the original's objects", deleted);
    await source.startFrom(original);
  }

  async #corruptSegment(): Promise<void> {
    const source = this.#source;
    const { disk } = source.machine;
    const restart = this.#random.pick(['none', 'none', 'graceful', 'process'] as const);
    if (restart !== 'none') await source.stop(restart);
    const [path, sizeBytes] = this.#random.pick(
      [...disk.files()].filter(([path, size]) => path.endsWith('.log') && size > 0),
    );
    // Headers are a small part of a segment, but they matter most, and no checksum covers their first fields.
    const starts: number[] = [];
    const baseOffset = Number(/(\d+)\.log$/.exec(path)?.[1]);
    scanBatches(disk.peek(path) ?? new Uint8Array(0), baseOffset, (_, at) => void starts.push(at));
    const [start, length] = this.#random.pick([
      [0, sizeBytes],
      [this.#random.pick(starts), this.#random.pick([FIELD.attributes, RECORD_BATCH_HEADER_BYTES])],
    ] as const);
    const { position, mask } = this.#pickByte(`${path} from ${start} (restart: ${restart})`, length);
    disk.rot(path, start + position, mask);
    if (restart !== 'none') await source.start();
  }

  #corruptObject({ objects }: SimObjectStore, part: string): void {
    const [name, object] = this.#random.pick([...objects].filter(([name]) => name.includes(part)));
    const { position, mask } = this.#pickByte(name, object.bytes.length);
    objects.set(name, {
      ...object,
      bytes: object.bytes.with(position, (object.bytes[position] ?? 0) ^ mask),
    });
  }

  #pickByte(name: string, sizeBytes: number): { position: number; mask: number } {
    const position = Math.floor(this.#random.float() * sizeBytes);
    const mask = 1 + Math.floor(this.#random.float() * 255);
    this.#corruption = `byte ${position} of ${sizeBytes} in ${name}, mask ${mask}`;
    return { position, mask };
  }

  async #corruptBackup({ id }: Manifest): Promise<void> {
    this.#corruptObject(this.#backups, id);
    const problemsOf = async (id: string) =>
      (await this.#throughOutage((store) => verifyBackup(store, id))).problems;
    const problems = await problemsOf(id);
    check(problems.length === 1, 'corruption not reported', [this.#corruption, problems]);
    const nowMs = this.#source.machine.platform.clock.wallMs();
    await this.#throughOutage((store) => pruneBackups(store, { nowMs, keepLast: 1 }));
    if (!problems[0]?.object.endsWith('.segment')) return;
    const [oldest = ''] = await this.#throughOutage(listBackupIds);
    check((await problemsOf(oldest)).length === 0, 'the last valid backup was pruned', this.#corruption);
  }

  #backUp(): Promise<Manifest> {
    const cluster = this.#source.clients.client().internalCluster();
    return this.#throughOutage((store) =>
      createBackup({ cluster, store, segmentBytes: SEGMENT_BYTES, allowGaps: true }),
    );
  }

  async #restore({ id }: Manifest): Promise<readonly BackupGap[]> {
    const target = new LoneNode(this.#world, 'drilled-target', CONFIG);
    await target.start();
    const cluster = target.clients.client().internalCluster();
    const plan = await this.#throughOutage((store) =>
      planRestore(cluster, store, { backupId: id, allowGaps: true }),
    );
    await runRestore(cluster, plan);
    await this.#checkRecords(target, plan.gaps);
    return plan.gaps;
  }

  /** Returns the ranges that the original has given up. */
  async #acceptLosses(named: readonly BackupGap[]): Promise<BackupGap[]> {
    const { clients } = this.#source;
    const cluster = clients.client().internalCluster();
    // A backup does not read what it shares with an earlier one, so this one may find further corruption.
    const store = new SimObjectStore(this.#world, 'drilled-full').portFor(clients.machine.incarnation);
    await createBackup({ cluster, store, allowGaps: true });
    const accepted: BackupGap[] = [];
    for (const topic of this.#written.keys())
      for (const range of await acceptRecordLoss(cluster, { topic, partition: 0, validateOnly: false }))
        accepted.push({ topic, partition: 0, ...range });
    check(accepted.length >= named.length, 'gap unknown to the cluster', [this.#corruption, named]);
    return accepted;
  }

  /** Runs a command whose first requests the store rejects. */
  async #throughOutage<T>(command: (store: ObjectStore) => Promise<T>): Promise<T> {
    const { incarnation, platform } = this.#source.clients.machine;
    this.#backups.isDown = true;
    platform.timers.set(OUTAGE_MS, () => {
      this.#backups.isDown = false;
    });
    return command(retryingStore(this.#backups.portFor(incarnation), platform)).catch((error: unknown) => {
      check(
        !isStoreError(error, 'unavailable'),
        'a short outage of the store ended a command',
        String(error),
      );
      throw error;
    });
  }

  async #checkRecords({ clients, machine }: LoneNode, gaps: readonly BackupGap[]): Promise<void> {
    const client = clients.client();
    for (const [topic, written] of this.#written) {
      const consumer = client.consumer({
        value: string,
        autoOffsetReset: 'earliest',
        isolationLevel: 'read_committed',
      });
      await consumer.assign([{ topic, partition: 0 }]);
      const read = new Map<number, string | null>();
      for (let polled = await consumer.poll(2000); polled.length > 0; polled = await consumer.poll(500))
        for (const { offset, value } of polled) read.set(offset, value);
      await consumer.close();
      const isInGap = (offset: number) =>
        gaps.some((gap) => gap.topic === topic && gap.baseOffset <= offset && offset < gap.endOffset);
      const details = (offsets: number[]) => [machine.name, topic, offsets, gaps, this.#corruption];
      const wrong = [...read.keys()].filter((offset) => written.get(offset) !== read.get(offset));
      check(wrong.length === 0, 'aborted or changed records are visible', details(wrong));
      const missing = [...written.keys()].filter((offset) => !read.has(offset) && !isInGap(offset));
      check(missing.length === 0, 'records lost outside the named gaps', details(missing));
    }
    await client.close();
  }
}
