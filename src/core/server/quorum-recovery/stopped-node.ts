/**
 * Reads the data directory of a stopped node and replaces its metadata log.
 *
 * The new log is built in `raft.new`. Then `raft` is renamed to `raft.before-recovery`, and `raft.new` to `raft`.
 * After a crash between the renames the node does not start, and a repeated recovery reads the renamed log.
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { LogBase } from '../../cluster/raft/log-view.ts';
import { DEFAULT_STORAGE_LIMITS, RaftStorage } from '../../cluster/raft/storage.ts';
import type { ReplicaKey, VoterSet } from '../../cluster/raft/types.ts';
import type { Platform } from '../../platform/ports.ts';
import { registerTwin } from '../../platform/process/twin-classes.ts';
import { PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import { LogDirectory, type LogPolicy } from '../../storage/log/log-directory.ts';
import { readIdentity } from '../membership/identity.ts';
import { MetadataStore } from '../membership/metadata-store.ts';
import { PREVIOUS } from './previous-log.ts';

/** The ports that a quorum recovery uses. It does not use the network. */
export type RecoveryPorts = Pick<Platform, 'disk' | 'clock' | 'timers' | 'random' | 'logger' | 'crash'>;

/** A quorum recovery was rejected before it changed anything. */
export class QuorumRecoveryError extends Error {
  override readonly name = 'QuorumRecoveryError';
}
registerTwin('QuorumRecoveryError', QuorumRecoveryError);

/** The metadata of a stopped node. */
export interface StoppedNode {
  readonly dataDir: string;
  /** The directory from which the metadata log was read. */
  readonly raftDir: string;
  readonly self: ReplicaKey;
  readonly quorumId: string;
  readonly voterSet: VoterSet;
  /** The highest Raft epoch that the node has seen. */
  readonly epoch: number;
  /** The Raft epoch of the last entry. */
  readonly lastEpoch: number;
  /** The image after all entries. Any of them may have been committed without this node knowing it. */
  readonly image: MetadataImage;
}

/** Reads a node's metadata. @throws QuorumRecoveryError, RaftError, IdentityError, DiskError */
export async function readStoppedNode(
  ports: RecoveryPorts,
  dataDir: string,
  empty: MetadataImage,
): Promise<StoppedNode> {
  const { disk } = ports;
  const { nodeId: id, directoryId } = await readIdentity(disk, dataDir);
  // A killed recovery may have left its last rename only in the page cache.
  await disk.syncDir(dataDir);
  for (const raftDir of [`${dataDir}/raft`, `${dataDir}/${PREVIOUS}`]) {
    if (!(await disk.exists(raftDir))) continue;
    if (raftDir.endsWith(PREVIOUS) && !(await disk.exists(`${dataDir}/raft.new`))) continue;
    const { storage, recovered } = await openStorage(ports, raftDir);
    await storage.close();
    if (!recovered) continue;
    const { header, data, hardState, entries } = recovered;
    const store = new MetadataStore(PROTOCOL_VERSION, empty);
    store.restore(header.index, data);
    store.apply(entries);
    return {
      dataDir,
      raftDir,
      self: { id, directoryId },
      quorumId: header.clusterId,
      voterSet: entries.findLast(({ voterSet }) => voterSet)?.voterSet ?? header.voterSet,
      epoch: hardState.epoch,
      lastEpoch: entries.at(-1)?.epoch ?? header.epoch,
      image: store.image,
    };
  }
  throw new QuorumRecoveryError(
    `${dataDir} has no metadata log; run the recovery on a node that kept its data`,
  );
}

/** A stopped node knows neither the cluster's feature level nor its backups, so it keeps its logs as they are. */
const PRESERVE_LOGS: LogPolicy = {
  mayCompact: () => false,
  confirmCompaction: async () => false,
  mayPad: () => false,
  mayCheckpoint: () => false,
  mayJournal: () => false,
  isHeld: () => true,
  remoteOf: () => undefined,
};

/** Opens the partition logs for the duration of `use`. Like a start of the node, it truncates torn writes. */
export async function withLogs<T>(
  ports: RecoveryPorts,
  dataDir: string,
  use: (logs: LogDirectory) => T | Promise<T>,
): Promise<T> {
  const logs = await LogDirectory.open({ ...ports, dir: `${dataDir}/log`, policy: PRESERVE_LOGS });
  try {
    return await use(logs);
  } finally {
    await logs.close();
  }
}

/** Replaces the metadata log by one of quorum `quorumId` that consists of `snapshot`, which is empty at index 0. */
export async function replaceMetadataLog(
  ports: RecoveryPorts,
  { dataDir, raftDir }: StoppedNode,
  quorumId: string,
  base: LogBase,
  snapshot: readonly Uint8Array[],
): Promise<void> {
  const { disk } = ports;
  const [current, next, previous] = [`${dataDir}/raft`, `${dataDir}/raft.new`, `${dataDir}/${PREVIOUS}`];
  // The directory itself stays, because it shows that a recovery was interrupted.
  await disk.mkdir(next);
  for (const name of await disk.readDir(next)) await disk.remove(`${next}/${name}`);
  const { storage } = await openStorage(ports, next);
  await storage.initialize(quorumId, base.voterSet.voters);
  const hardState = { epoch: base.epoch, votedFor: undefined };
  storage.persist(
    {
      kind: 'persist',
      hardState,
      snapshot: undefined,
      entries: [],
      epoch: base.epoch,
      index: 0,
      generation: 0,
    },
    () => {},
  );
  if (base.index > 0) await storage.saveSnapshot(base, snapshot);
  await storage.close();
  if (raftDir === current) {
    await disk.remove(previous);
    await disk.syncDir(dataDir);
    await disk.rename(current, previous);
  } else {
    // An attempt to start the node creates an empty directory.
    await disk.remove(current);
  }
  await disk.syncDir(dataDir);
  // The operator has accepted the loss of unsynced writes. If the node reported it, the controller would not elect
  // its `flush=os` replicas.
  await withLogs(ports, dataDir, (logs) => logs.markLossReported());
  await disk.rename(next, current);
  await disk.syncDir(dataDir);
}

function openStorage(
  { disk, logger, crash }: RecoveryPorts,
  dir: string,
): ReturnType<typeof RaftStorage.open> {
  return RaftStorage.open({ disk, dir, logger, crash, limits: DEFAULT_STORAGE_LIMITS });
}
