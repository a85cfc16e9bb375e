import { statSync, truncateSync } from 'node:fs';
import { damaging, isOfQuorum } from './stored-files.ts';

/** Kills a node, truncates some of its files and restarts it. */
export const truncatedFiles = damaging({
  name: 'truncated files',
  timesMax: 3,
  // Raft cannot tolerate a voter that undetectably loses its votes or entries.
  isSpared: isOfQuorum,
  damage: (file, random) => {
    const bytes = random.between(0, statSync(file).size);
    truncateSync(file, bytes);
    return `to ${bytes}`;
  },
});
