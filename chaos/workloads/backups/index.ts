/**
 * Takes and prunes backups of a busy bank through a faulty object store. Every backup that gets a manifest is
 * checked, and one is restored into a second cluster.
 */

import { readImage } from '../../../src/backups/runner/catalog.ts';
import { createBackup } from '../../../src/backups/runner/create.ts';
import { BackupError } from '../../../src/backups/runner/errors.ts';
import { decodeManifest, type Manifest, objectsOf } from '../../../src/backups/runner/manifest.ts';
import { pruneBackups } from '../../../src/backups/runner/prune.ts';
import { planRestore, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import {
  isStoreError,
  objectNotFound,
  type ReadableObjectStore,
} from '../../../src/core/storage/object-store/object-store.ts';
import { committedRecords } from '../../checker/backup-contents.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { SimObjectStore } from '../../sim/object-store.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { persist } from '../queues/queue-run.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { BANK_TOPICS, type BankCopy, TELLERS, Teller } from './bank.ts';
import { readPartition, startNewCluster } from './new-cluster.ts';

const FAULTS = { failure: 0.02, lostResponse: 0.02, late: 0.01, slow: 0.02 };
/** The least mean pause between backups, however busy the tellers are. */
const PAUSE_MS_MIN = 700;
const INTERRUPT_CHANCE = 0.2;
const SEGMENT_BYTES = 4096;

export const backups: WorkloadKind = {
  name: 'backups',
  pausesMs: [],
  start: (context) => new Backups(context),
};

/** A backup, with the store as it was when the manifest appeared. */
interface Completed {
  readonly manifest: Manifest;
  readonly store: ReadableObjectStore;
}

class Backups implements Workload {
  readonly #context: WorkloadContext;
  readonly #store: SimObjectStore;
  readonly #machine: ClientMachine;
  readonly #tellers: Teller[] = [];
  readonly #loops: ActionLoop[] = [];
  /** Keyed by the name of the manifest. */
  readonly #completed = new Map<string, Completed>();
  readonly #pruned = new Set<string>();
  /** The virtual time at which each successful backup was requested, keyed by id. */
  readonly #beganMs = new Map<string, number>();
  #isStopped = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#machine = context.machine('backups');
    this.#store = new SimObjectStore(context.world, 'backups');
    context.cluster.objectStores.push(this.#store);
    if (context.random.chance(0.7)) this.#store.faults = FAULTS;
    this.#store.onApplied.push((operation, name) => this.#onApplied(operation, name));
    this.#start().catch((error: Error) => context.recorder.unexpected.push(error));
  }

  stop(): void {
    this.#isStopped = true;
    this.#store.faults = {};
    for (const loop of this.#loops) loop.stop();
  }

  waitingFor(): string[] {
    const isBusy = this.#loops.length === 0 || this.#loops.some((loop) => loop.isBusy);
    return isBusy ? ['a backup or a teller is still running'] : [];
  }

  async finalCheck(): Promise<void> {
    const [violation] = this.#context.recorder.unexpected;
    if (violation) throw violation;
    await this.#backUp();
    const all = [...this.#completed.values()];
    for (const backup of all) await this.#check(backup, await contentsOf(backup));
    const chosen = this.#context.random.pick(all);
    await this.#check(chosen, await this.#restore(chosen));
  }

  async #start(): Promise<void> {
    const context = this.#context;
    const machine = this.#machine;
    const admin = machine.client().admin();
    for (const topic of BANK_TOPICS)
      await persist(machine, () => admin.createTopic({ ...topic, ifNotExists: true }));
    for (let partition = 0; partition < TELLERS; partition++)
      this.#tellers.push(new Teller(context, partition));
    const repeat = (act: () => Promise<unknown>) =>
      new ActionLoop(
        { ...context, pauseMs: Math.max(PAUSE_MS_MIN, 2 * context.pauseMs) },
        machine,
        async () => {
          await act().catch((error: unknown) => {
            if (!(error instanceof BackupError) && !isStoreError(error, 'unavailable')) throw error;
          });
        },
      );
    const { platform, incarnation } = machine.machine;
    const backUp = () => {
      const stop = new AbortController();
      if (context.random.chance(INTERRUPT_CHANCE))
        platform.timers.set(context.random.between(0, 400), () => stop.abort());
      return this.#backUp(stop.signal);
    };
    this.#loops.push(
      ...this.#tellers.map(({ loop }) => loop),
      ...Array.from({ length: context.random.pick([1, 1, 2]) }, () => repeat(backUp)),
      repeat(() =>
        pruneBackups(this.#store.portFor(incarnation), { nowMs: platform.clock.wallMs(), keepLast: 1 }),
      ),
    );
    if (this.#isStopped) this.stop();
  }

  async #backUp(signal?: AbortSignal): Promise<void> {
    const beganMs = this.#context.world.nowMs;
    const client = this.#machine.client();
    const store = this.#store.portFor(this.#machine.machine.incarnation);
    try {
      const { id } = await createBackup({
        cluster: client.internalCluster(),
        store,
        signal,
        segmentBytes: SEGMENT_BYTES,
      });
      this.#beganMs.set(id, beganMs);
    } finally {
      await client.close();
    }
  }

  #onApplied(operation: string, name: string): void {
    const { objects } = this.#store;
    if (operation !== 'put' && operation !== 'delete') return;
    if (name.endsWith('.manifest.json')) {
      const bytes = objects.get(name)?.bytes;
      if (!bytes) this.#pruned.add(name);
      else if (!this.#completed.has(name))
        this.#completed.set(name, { manifest: decodeManifest(name, bytes), store: frozen(objects) });
    }
    for (const [manifestName, { manifest }] of this.#completed) {
      const lost =
        !this.#pruned.has(manifestName) && objectsOf(manifest).find((object) => !objects.has(object.name));
      if (lost)
        this.#context.recorder.unexpected.push(
          new InvariantViolation('object of a backup deleted', lost.name),
        );
    }
  }

  async #check({ manifest }: Completed, copy: BankCopy): Promise<void> {
    for (const teller of this.#tellers) await teller.check(copy, this.#beganMs.get(manifest.id) ?? 0);
    for (const { isCommitted } of manifest.topics.flatMap(({ partitions }) =>
      partitions.flatMap((each) => each.openTransactions),
    ))
      this.#context.coverage.note(
        'situation',
        `a backup ends inside ${isCommitted ? 'a committed' : 'an open'} transaction`,
      );
  }

  /** Restores a backup into a new cluster of one node. */
  async #restore({ manifest, store }: Completed): Promise<BankCopy> {
    const client = (await startNewCluster(this.#context.world, 'restored')).client();
    const cluster = client.internalCluster();
    await runRestore(cluster, await planRestore(cluster, store, { backupId: manifest.id }));
    return {
      name: `the restore of ${manifest.id}`,
      offset: async (groupId) => (await client.admin().fetchOffsets(groupId))[0]?.offset,
      records: (topic, partition) => readPartition(client, topic, partition),
    };
  }
}

async function contentsOf({ manifest, store }: Completed): Promise<BankCopy> {
  const { groups, topicIds } = await readImage(store, manifest);
  return {
    name: `the backup ${manifest.id}`,
    offset: async (groupId, partition) =>
      groups
        .get(groupId)
        ?.offsets.get(topicIds.get('purged') ?? '')
        ?.get(partition)?.offset,
    async records(topic, partition) {
      const found = manifest.topics.find(({ name }) => name === topic)?.partitions[partition];
      if (!found) throw new InvariantViolation('partition not backed up', `${topic}-${partition}`);
      return committedRecords(store, found);
    },
  };
}

/** Returns a copy of a store's content that responds without delay. */
function frozen(current: SimObjectStore['objects']): ReadableObjectStore {
  const objects = new Map(current);
  return {
    location: 'a copy of the store',
    async get(name, { range } = {}) {
      const bytes = objects.get(name)?.bytes;
      if (!bytes) throw objectNotFound(this.location, name);
      return new Uint8Array(bytes.subarray(range?.position, range && range.position + range.length));
    },
    async *list(prefix) {
      for (const [name, { bytes, modifiedMs }] of objects)
        if (name.startsWith(prefix)) yield { name, sizeBytes: bytes.length, modifiedMs };
    },
    close() {},
  };
}
