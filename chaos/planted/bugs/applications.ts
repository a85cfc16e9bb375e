import type { PlantedBug } from '../planted-bug.ts';

const file = 'test/app/apply/faults.long.test.ts';

export const APPLICATION_BUGS: readonly PlantedBug[] = [
  {
    name: 'apply executes a plan from before its lock',
    row: 'two applications own one topic',
    file: 'src/app/apply/apply.ts',
    replace: 'const plan = await planApp(client, model, options);',
    by: 'const plan = preview;',
    scenario: 'scripted',
    seedsMax: 1,
    test: { file, title: 'two applications claim one name at once' },
  },
  {
    name: 'apply creates a topic before it is marked',
    row: 'an interrupted run leaves a topic without an owner',
    file: 'src/app/apply/execute.ts',
    replace: 'await target.store(claim);',
    by: '',
    scenario: 'scripted',
    seedsMax: 1,
    test: { file, title: 'a run is killed after each of its changes' },
  },
];
