import { ActionLoop } from '../action-loop.ts';
import { together, type Workload, type WorkloadContext, type WorkloadKind } from '../workload.ts';
import { Group, type Protocol } from './group.ts';

const MEMBERS_MAX = 4;

/** A second group on the main topic. About every `pauseMs`, a member joins or leaves gracefully. */
export const churningGroup: WorkloadKind = {
  name: 'churningGroup',
  pausesMs: [0, 0, 0, 6000],
  start: (context) => churn(context, 'movers', ['consumer']),
};

/** Like `churningGroup`, but some or all members use the classic protocol, so the group's type can change. */
export const mixedGroup: WorkloadKind = {
  name: 'mixedGroup',
  pausesMs: [0, 0, 6000],
  start: (context) => churn(context, 'mixed', context.random.pick(MIXTURES)),
};

const MIXTURES: readonly (readonly Protocol[])[] = [['classic'], ['classic', 'classic', 'consumer']];

function churn(context: WorkloadContext, name: string, protocols: readonly Protocol[]): Workload {
  const { random } = context;
  const group = new Group({ ...context, pauseMs: 2000 }, { name, members: 2, protocols });
  const loop = new ActionLoop(context, context.machine(`${name}-churn`), async () => {
    if (group.size < MEMBERS_MAX && (group.size < 2 || random.chance(0.5))) group.join();
    else group.leave(random.between(0, group.size - 1));
  });
  return together([group, { stop: () => loop.stop(), waitingFor: () => [] }]);
}
