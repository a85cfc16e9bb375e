import { readdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Prng } from '../../sim/prng.ts';
import type { RealNode } from '../nemesis/real-node.ts';
import { anyNode, type Fault, type FaultContext } from './fault.ts';

/**
 * The one that is damaged already, until it was wiped: nobody reads old segments before he must, and what slumbers there on
 * one node must not meet damage on the others.
 */
export const nodeToDamage = (context: FaultContext): RealNode =>
  context.cluster.nodes.find(({ isDamaged }) => isDamaged) ?? anyNode(context);

interface Corruption {
  readonly name: string;
  readonly timesMax: number;
  /** Files that are never damaged. */
  readonly isSpared?: (file: string) => boolean;
  /** Damages a file, and says where. */
  readonly damage: (file: string, random: Prng) => string;
}

/** A fault that damages files of a killed node before it comes back. */
export const damaging = ({ name, timesMax, isSpared = () => false, damage }: Corruption): Fault => ({
  name,
  kind: 'disk',
  lastsMs: [100, 2000],
  endsNodes: true,
  destroys: true,
  begin: async (context) => {
    const { random } = context;
    const node = nodeToDamage(context);
    await node.kill();
    node.noteDamage();
    const files = storedFiles(node.dataDir).filter((file) => !isSpared(file));
    const hit: string[] = [];
    for (let times = random.between(1, timesMax); times > 0 && files.length > 0; times -= 1) {
      const file = random.pick(files);
      hit.push(`${basename(file)} ${damage(file, random)}`);
    }
    return { what: `node ${node.id}: ${hit.join(', ')}`, end: () => node.startOrReplace() };
  },
});

/** The files of a node's data folder with something in them, logs of partitions and of the quorum. */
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

export const isOfQuorum = (file: string): boolean => file.includes('/raft/');
