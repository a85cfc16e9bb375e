import type { PlantedBug } from '../planted-bug.ts';

/** Bugs in `odradek quorum recover`. */
export const QUORUM_RECOVERY_BUGS: readonly PlantedBug[] = [
  {
    name: 'recovery continues from a lost replica',
    row: 'quorum recovery',
    file: 'src/core/server/quorum-recovery/recovered-image.ts',
    replace: '!lost.includes(id) && !image.isCorrupt(id, partition)',
    by: 'lost.length > 0 && !image.isCorrupt(id, partition)',
    scenario: 'quorumRecoveries',
    seedsMax: 20,
  },
];
