import { readFileSync, writeFileSync } from 'node:fs';
import { damaging, isOfQuorum } from './stored-files.ts';

/** Kills a node, flips bits in its files and restarts it. */
export const bitFlips = damaging({
  name: 'bit flips in files',
  timesMax: 5,
  damage: (file, random) => {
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
