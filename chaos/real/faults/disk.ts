import { readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Prng } from '../../sim/prng.ts';
import type { RealNode } from '../nemesis/real-node.ts';
import { anyNode, type Fault, type FaultContext, nothing } from './fault.ts';

/**
 * Picks the node to corrupt, preferring one that is already corrupt. Corruption in old segments can stay
 * undetected, so spreading it over several nodes could destroy every copy of a record.
 */
const nodeToCorrupt = (context: FaultContext): RealNode =>
  context.cluster.nodes.find(({ isCorrupt }) => isCorrupt) ?? anyNode(context);

interface Corruption {
  readonly name: string;
  readonly timesMax: number;
  /** Returns true for files that must stay intact. */
  readonly isSpared?: (file: string) => boolean;
  /** Corrupts a file and returns a description of the position. */
  readonly corrupt: (file: string, random: Prng) => string;
}

/** Creates a fault that kills a node, corrupts its files and restarts it. */
const corruptionFault = ({ name, timesMax, isSpared = () => false, corrupt }: Corruption): Fault => ({
  name,
  kind: 'disk',
  lastsMs: [100, 2000],
  endsNodes: true,
  destroys: true,
  begin: async (context) => {
    const { random } = context;
    const node = nodeToCorrupt(context);
    await node.kill();
    node.markCorrupt();
    const files = storedFiles(node.dataDir).filter((file) => !isSpared(file));
    const hit: string[] = [];
    for (let times = random.between(1, timesMax); times > 0 && files.length > 0; times -= 1) {
      const file = random.pick(files);
      hit.push(`${basename(file)} ${corrupt(file, random)}`);
    }
    return { what: `node ${node.id}: ${hit.join(', ')}`, end: () => node.startOrReplace() };
  },
});

/** Lists the non-empty files of a node's partition logs and Raft log. */
function storedFiles(dataDir: string): string[] {
  return readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.includes('/'))
    .map((name) => join(dataDir, name))
    .filter((file) => {
      const stats = statSync(file);
      return stats.isFile() && stats.size > 0;
    })
    .sort();
}

const isOfQuorum = (file: string): boolean => file.includes('/raft/');

/** Kills a node, flips bits in its files and restarts it. */
export const bitFlips = corruptionFault({
  name: 'bit flips in files',
  timesMax: 5,
  corrupt: (file, random) => {
    const bytes = readFileSync(file);
    // Spare the tail of the Raft log. Corruption there looks like a torn write, so the voter would silently
    // lose entries.
    const end = isOfQuorum(file) ? Math.floor(bytes.length / 2) : bytes.length;
    const at = random.between(0, Math.max(0, end - 1));
    bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << random.between(0, 7)), at);
    writeFileSync(file, bytes);
    return `at ${at}`;
  },
});

/** Kills a node, truncates some of its files and restarts it. */
export const truncatedFiles = corruptionFault({
  name: 'truncated files',
  timesMax: 3,
  // Raft cannot tolerate a voter that undetectably loses its votes or entries.
  isSpared: isOfQuorum,
  corrupt: (file, random) => {
    const bytes = random.between(0, statSync(file).size);
    truncateSync(file, bytes);
    return `to ${bytes}`;
  },
});

/** Restarts a node with an empty disk. It loses all its replicas and its identity as a voter. */
export const wipedDisk: Fault = {
  name: 'wiped disk',
  kind: 'disk',
  lastsMs: [100, 2000],
  endsNodes: true,
  destroys: true,
  begin: async (context) => {
    const node = nodeToCorrupt(context);
    await node.kill();
    node.wipe();
    return { what: `node ${node.id}`, end: () => node.spawn() };
  },
};

/** One volume, a small tmpfs, is filled to its last byte. */
export const fullDisk: Fault = {
  name: 'full disk',
  kind: 'disk',
  lastsMs: [2000, 5000],
  missing: ({ cluster }) =>
    cluster.nodes.some(({ volume }) => volume) ? undefined : 'requires root to mount a tmpfs',
  begin: async ({ cluster }) => {
    const node = cluster.nodes.find(({ volume }) => volume);
    if (!node?.volume) return { what: 'no node', end: nothing };
    const { volume } = node;
    const mebibytes = volume.fill();
    return {
      what: `node ${node.id}, by ${mebibytes} MiB`,
      end: async () => {
        volume.release();
        await node.clearDiskFaults();
      },
    };
  },
};

/** Fails random writes with ENOSPC. Unlike on a full disk, the next write may succeed. */
export const noSpace: Fault = {
  name: 'no space for some writes',
  kind: 'disk',
  lastsMs: [1000, 4000],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    node.setDisk([{ operation: 'write', path: '.', chance: 0.2, error: 'ENOSPC' }]);
    return { what: `node ${node.id}`, end: () => node.clearDiskFaults() };
  },
};

/** Fails random writes. The node must exit and then recover from an unclean shutdown. */
export const writeErrors: Fault = {
  name: 'write errors',
  kind: 'disk',
  lastsMs: [1000, 4000],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    node.setDisk([{ operation: 'write', path: '.', chance: 0.05, error: 'EIO' }]);
    return { what: `node ${node.id}`, end: () => node.clearDiskFaults() };
  },
};

/** Fails random fsyncs. The node must exit and then recover from an unclean shutdown. */
export const syncErrors: Fault = {
  name: 'sync errors',
  kind: 'disk',
  lastsMs: [1000, 4000],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    node.setDisk([{ operation: 'sync', path: '.', chance: 0.05, error: 'EIO' }]);
    return { what: `node ${node.id}`, end: () => node.clearDiskFaults() };
  },
};

/** Fails random reads. The node may exit or fail the request, but must not return wrong data. */
export const readErrors: Fault = {
  name: 'read errors',
  kind: 'disk',
  lastsMs: [1000, 4000],
  endsNodes: true,
  begin: async (context) => {
    const node = anyNode(context);
    node.setDisk([{ operation: 'read', path: '.', chance: 0.2, error: 'EIO' }]);
    return { what: `node ${node.id}`, end: () => node.clearDiskFaults() };
  },
};

export const slowSyncs: Fault = {
  name: 'slow syncs',
  kind: 'disk',
  lastsMs: [2000, 5000],
  begin: async ({ leader, random }) => {
    const node = await leader();
    const delayMs = random.between(50, 1500);
    node.setDisk([{ operation: 'sync', path: '.', chance: 0.5, delayMs }]);
    return { what: `node ${node.id}, ${delayMs} ms`, end: async () => node.setDisk([]) };
  },
};
