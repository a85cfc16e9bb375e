import { expect, test } from 'vitest';
import type { ClusterState } from '../../../../src/core/protocol/scaling/cluster-state.ts';
import { keyOf, MOVES_MAX, nextStep } from '../../../../src/core/protocol/scaling/machine.ts';
import { goalOf } from '../../../../src/core/protocol/scaling/operation.ts';
import { startOperation } from '../../../../src/core/protocol/scaling/requests.ts';

test.each([
  [{ kind: 'rebalance' }, [2500, 2500, 2500, 2500]],
  [{ kind: 'drain', nodes: [1] }, [0, 5000, 2500, 2500]],
] as const)('%j moves thousands of topics in steps of a bounded size', (wanted, loads) => {
  let cluster: ClusterState = {
    hosts: [1, 2, 3, 4].map((id) => {
      const isCordoned = wanted.kind === 'drain' && id === 1;
      return { id, rack: null, machine: null, acceptsReplicas: !isCordoned, isCordoned };
    }),
    partitions: Array.from({ length: 5000 }, (_, n) => ({
      topic: `t${n}`,
      partition: 0,
      replicas: [1, 2],
      sizeBytes: 0,
    })),
    voters: [1],
    minIsrs: new Map(),
    defaults: [],
  };
  let operation = startOperation(undefined, goalOf(wanted), cluster, 0);
  for (let steps = 0; steps < 20 && operation.state !== 'done'; steps++) {
    const { reassignments = [], ...step } = nextStep(operation, { cluster, wallMs: 0, isStalled: false });
    expect(reassignments.length).toBeLessThanOrEqual(MOVES_MAX);
    const targets = new Map(reassignments.map((each) => [keyOf(each), each.replicas]));
    const partitions = cluster.partitions.map((each) => ({
      ...each,
      replicas: targets.get(keyOf(each)) ?? each.replicas,
    }));
    [cluster, operation] = [{ ...cluster, partitions }, step.operation];
  }
  const loadOf = (id: number) => cluster.partitions.filter(({ replicas }) => replicas.includes(id)).length;
  expect([operation.state, [1, 2, 3, 4].map(loadOf)]).toEqual(['done', loads]);
});
