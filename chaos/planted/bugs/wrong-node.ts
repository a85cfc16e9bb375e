import type { PlantedBug } from '../planted-bug.ts';

const SETTINGS = 'src/core/server/config/compared-settings.ts';

/** Bugs that let one wrong node destroy data. */
export const WRONG_NODE_BUGS: readonly PlantedBug[] = [
  {
    name: 'wrong node: the time is that of the machine',
    row: 'a clock that is days ahead, in release 1.0.0',
    file: 'src/core/server/time/cluster-clock.ts',
    replace: 'return this.#skewMs === 0 ? machineMs : Math.floor(nowMs + this.#offsetMs);',
    by: 'return machineMs;',
    scenario: 'wrongClocks',
    seedsMax: 6,
    trips: 'deleted',
  },
  {
    name: 'wrong node: an election ignores where the logs end',
    row: 'an older disk, in release 1.0.0',
    file: 'src/core/cluster/controller/brokers/brokers.ts',
    replace: 'if (image.featureLevel < FEATURE_LEVEL.outdatedReplicas) return goal;',
    by: 'if (image.featureLevel > 0) return goal;',
    scenario: 'undetectedOldDisk',
    seedsMax: 15,
  },
  {
    name: 'wrong node: a twin replaces a live process',
    row: 'a copied data directory, in release 1.0.0',
    file: 'src/core/cluster/controller/brokers/registration.ts',
    replace: 'if (isSameDirectory && isRestart(before, request, presence)) return;',
    by: 'if (isSameDirectory) return;',
    scenario: 'twins',
    seedsMax: 10,
  },
  {
    name: 'wrong node: the controller deletes topics by its own config',
    row: 'differing settings, in release 1.0.0',
    file: SETTINGS,
    replace: 'allowTopicDeletion: ON_IF_ALL,',
    by: 'allowTopicDeletion: OWN,',
    scenario: 'wrongSettings',
    seedsMax: 6,
    trips: 'allowTopicDeletion',
  },
  {
    name: 'wrong node: a node without ACLs allows everything',
    row: 'differing settings, in release 1.0.0',
    file: SETTINGS,
    replace: "'security.acls': RESTRICTION,",
    by: "'security.acls': OWN,",
    scenario: 'wrongSettings',
    seedsMax: 6,
    trips: 'without ACLs',
  },
  {
    name: 'wrong node: producers expire by the config of one node',
    row: 'differing settings, in release 1.0.0',
    file: SETTINGS,
    replace: "'limits.producerIdExpirationMs': HIGHEST,",
    by: "'limits.producerIdExpirationMs': OWN,",
    scenario: 'wrongSettings',
    seedsMax: 6,
    trips: 'the producer',
  },
];
