import type { PlantedBug } from '../planted-bug.ts';

/** Bugs in rolling upgrades. */
export const UPGRADE_BUGS: readonly PlantedBug[] = [
  {
    name: 'level raised without the silent',
    row: 'rolling upgrade',
    file: 'src/core/cluster/controller/feature-levels.ts',
    replace: 'this.#versions.get(id) ?? before));',
    by: 'this.#versions.get(id) ?? Number.POSITIVE_INFINITY));',
    scenario: 'upgrades',
    seedsMax: 50,
    test: {
      file: 'test/core/cluster/controller/feature-levels.test.ts',
      title: 'rises only when all brokers and voters support a newer version',
      trips: 'broker 4 supports protocol version 2 at most',
    },
  },
  {
    name: 'new controller never asks what nodes read',
    row: 'rolling upgrade',
    file: 'src/core/cluster/controller/brokers/brokers.ts',
    replace: 'this.#featureLevels.recordVersion(image, broker.id, request.catalogueVersion);',
    by: '',
    scenario: 'upgrades',
    seedsMax: 50,
    test: {
      file: 'test/core/cluster/controller/feature-levels.test.ts',
      title: 'is raised by a new controller from the versions in heartbeats',
    },
  },
  {
    name: 'voters named to older releases',
    row: 'rolling upgrade',
    file: 'src/core/cluster/raft/state.ts',
    replace: 'return this.featureLevel >= FEATURE_LEVEL.voterSets;',
    by: 'return this.featureLevel >= 0 && FEATURE_LEVEL.voterSets > 0;',
    scenario: 'upgrades',
    seedsMax: 50,
  },
];
