import { readdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Prng } from '../../sim/prng.ts';
import type { RealNode } from '../nemesis/real-node.ts';
import { anyNode, type Fault, type FaultContext } from './fault.ts';

/**
 * Picks the node to corrupt, preferring one that is already corrupt. Corruption in old segments can stay
 * undetected, so spreading it over several nodes could destroy every copy of a record.
 */
export const nodeToDamage = (context: FaultContext): RealNode =>
  context.cluster.nodes.find(({ isDamaged }) => isDamaged) ?? anyNode(context);

interface Corruption {
  readonly name: string;
  readonly timesMax: number;
  /** Returns true for files that must stay intact. */
  readonly isSpared?: (file: string) => boolean;
  /** Corrupts a file and returns a description of the position. */
  readonly damage: (file: string, random: Prng) => string;
}

/** Creates a fault that kills a node, corrupts its files and restarts it. */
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

export const isOfQuorum = (file: string): boolean => file.includes('/raft/');
