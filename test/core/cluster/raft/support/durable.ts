import type {
  Entry,
  HardState,
  PersistEffect,
  ReplicaKey,
  SnapshotMeta,
} from '../../../../../src/core/cluster/raft/types.ts';

/** A minimal model of `RaftStorage` that holds the state which survives a crash. */
export interface SimDurable {
  hardState: HardState;
  snapshot: SnapshotMeta;
  readonly snapshots: Map<number, Uint8Array>;
  entries: Entry[];
}

export function blank(voters: readonly ReplicaKey[]): SimDurable {
  const hardState = { epoch: 0, votedFor: undefined };
  return {
    hardState,
    snapshot: { index: 0, epoch: 0, sizeBytes: 0, crc: 0, voterSet: { voters, vacant: [] } },
    snapshots: new Map(),
    entries: [],
  };
}

export function keepSnapshot(durable: SimDurable, meta: SnapshotMeta, bytes: Uint8Array): void {
  durable.snapshots.delete(durable.snapshot.index);
  durable.snapshot = meta;
  durable.snapshots.set(meta.index, bytes);
}

export function write(durable: SimDurable, effect: PersistEffect): void {
  if (effect.hardState) durable.hardState = effect.hardState;
  if (effect.snapshot) {
    keepSnapshot(durable, effect.snapshot.meta, effect.snapshot.bytes);
    durable.entries = [];
  }
  for (const entry of effect.entries) {
    const kept = durable.entries.filter((other) => other.index < entry.index);
    durable.entries = entry.index > durable.snapshot.index ? [...kept, entry] : [];
  }
}
