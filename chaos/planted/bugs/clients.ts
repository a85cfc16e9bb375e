import type { PlantedBug } from '../planted-bug.ts';

export const CLIENT_BUGS: readonly PlantedBug[] = [
  {
    name: 'restart of a broker taken for a restore',
    row: 'detection of restored clusters',
    file: 'src/client/cluster/history.ts',
    replace: ' || brokerEpoch > known.offset',
    by: '',
    scenario: 'failovers',
    seedsMax: 20,
    trips: 'reports the cluster as restored',
  },
];
