import { ActionLoop } from '../action-loop.ts';
import { together, type WorkloadKind } from '../workload.ts';
import { Group, type Protocol } from './group.ts';

const MEMBERS = 3;
const POLL_MS = 500;
/** Well below the session and rebalance timeouts of all members, whose clocks may drift. */
const AWAY_MS_MAX = 10_000;

const MIXTURES: readonly (readonly Protocol[])[] = [
  ['consumer'],
  ['classic'],
  ['classic', 'classic', 'consumer'],
];

/**
 * A group of static members (KIP-345). About every `pauseMs`, a member restarts or crashes, or a second
 * process claims its instance id.
 */
export const staticGroup: WorkloadKind = {
  name: 'staticGroup',
  pausesMs: [0, 0, 0, 6000],
  start: (context) => {
    const { random, recorder } = context;
    const options = { name: 'named', members: MEMBERS, protocols: random.pick(MIXTURES), isStatic: true };
    const group = new Group({ ...context, pauseMs: POLL_MS }, options);
    let isSettled = false;
    // A quorum recovery removes all members, static ones too.
    context.cluster.onRecovered.push(() => {
      isSettled = true;
      recorder.add({ type: 'settled', group: options.name, awayMsMax: undefined });
    });
    const loop = new ActionLoop(context, context.machine('named-acts'), async () => {
      if (!isSettled) {
        isSettled = group.waitingFor().length === 0;
        if (isSettled) recorder.add({ type: 'settled', group: options.name, awayMsMax: AWAY_MS_MAX });
        return;
      }
      const index = random.between(0, group.size - 1);
      const crash = () => group.killable[index]?.crash();
      random.pick([crash, () => group.restart(index), () => group.twin(index)])();
    });
    return together([group, { stop: () => loop.stop(), waitingFor: () => [] }]);
  },
};
