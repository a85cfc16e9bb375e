/** Asks random nodes for what the cluster's settings forbid. One node with other settings must not make it possible. */

import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { CreateTopics } from '../../../src/core/protocol/messages/create-topics.ts';
import { DeleteTopics } from '../../../src/core/protocol/messages/delete-topics.ts';
import { GUEST } from '../../cluster/logins.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import { ClientMachine } from '../client-machine.ts';
import { SideTopic } from '../side-topic.ts';
import { SingleRequests } from '../single-requests.ts';
import type { Part, WorkloadContext, WorkloadKind } from '../workload.ts';

const TOPIC = 'guarded';
const UNAUTHORIZED_TOPIC = 'by-a-guest';
const TIMEOUT_MS = 2000;
/** Each topic slows the rest of the run down. */
const DEFAULT_TOPICS_MAX = 4;

/** In a run with this workload, the nodes have `allowTopicDeletion: false`. */
export const guarded: WorkloadKind = {
  name: 'guarded',
  pausesMs: [],
  start: (context) =>
    new SideTopic(context, { name: TOPIC, partitions: 1, replicationFactor: 3 }, () => [attempts(context)]),
};

function attempts(context: WorkloadContext): Part {
  const { world, cluster, random, image } = context;
  const machine = context.machine(TOPIC);
  const client = new SingleRequests(machine);
  const guest = new SingleRequests(new ClientMachine(world, 'guest', cluster.bootstrap, undefined, GUEST));
  const create = (by: SingleRequests, name: string) => {
    const topic = { name, numPartitions: -1, replicationFactor: -1, assignments: [], configs: [] };
    const request = { topics: [topic], timeoutMs: TIMEOUT_MS, validateOnly: false };
    return by.send(random.pick(cluster.bootstrap), CreateTopics, request);
  };
  const withDefaults = () => [...image().topics.values()].filter(({ name }) => name.startsWith('defaults-'));
  const loop = new ActionLoop(context, machine, async () => {
    const deletion = { topics: [{ name: TOPIC, topicId: ZERO_UUID }], timeoutMs: TIMEOUT_MS };
    await client.send(random.pick(cluster.bootstrap), DeleteTopics, deletion);
    if (cluster.hasLogins) await create(guest, UNAUTHORIZED_TOPIC);
    const { length } = withDefaults();
    if (cluster.controller?.config.topicDefaults && length < DEFAULT_TOPICS_MAX)
      await create(client, `defaults-${length}`);
  });
  const fail = (message: string): never => {
    throw new InvariantViolation('settings of one node applied', message);
  };
  return {
    stop: () => loop.stop(),
    waitingFor: () => (loop.isBusy ? ['a forbidden request waits for a response'] : []),
    async finalCheck() {
      if (!image().topicByName(TOPIC)) fail('a topic was deleted despite allowTopicDeletion: false');
      if (image().topicByName(UNAUTHORIZED_TOPIC)) fail('a user without ACLs created a topic');
      for (const { name, config, partitions } of withDefaults()) {
        const { length } = partitions[0]?.replicas ?? [];
        // A reassignment may have removed one of three replicas.
        if (length < 2 || config.minInsyncReplicas < 2)
          fail(`${name} has ${length} replicas and min.insync.replicas=${config.minInsyncReplicas}`);
      }
    },
  };
}
