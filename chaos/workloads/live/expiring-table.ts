/** Keeps a table open on a topic whose retention deletes keys. In the end, it must equal a new table. */

import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import { persist, tolerate } from '../queues/queue-run.ts';
import { SideTopic } from '../side-topic.ts';
import type { Part, Workload, WorkloadContext } from '../workload.ts';

const TOPIC = 'brief-rows';
/** Most keys are written only once before they expire. */
const KEYS = 200;
const PAUSES_PER_WRITE = 4;
const CHECK_MS = 500;
const FINAL_MS_MAX = 55_000;

export function expiringTable(context: WorkloadContext): Workload {
  const configs = { 'retention.bytes': '1000', 'segment.bytes': '1024', 'min.insync.replicas': '2' };
  return new SideTopic(context, { name: TOPIC, partitions: 2, replicationFactor: 3, configs }, () => [
    tableAndWriter(context),
  ]);
}

function tableAndWriter(context: WorkloadContext): Part {
  const machine = context.machine(TOPIC);
  const random = context.random.fork(TOPIC);
  const client = machine.client();
  const options = random.chance(0.5) ? { keyPrefix: 'key' } : {};
  const load = () =>
    persist(machine, async () => {
      // A table closes with an error if it keeps meeting nodes of a release without subscriptions.
      while (context.image().featureLevel < PROTOCOL_VERSION) await machine.sleep(CHECK_MS);
      const table = client.table(TOPIC, options);
      await table.ready;
      return table;
    });
  const opening = load();
  const producer = client.producer();
  let written = 0;
  const loop = new ActionLoop(
    { ...context, random, pauseMs: context.pauseMs * PAUSES_PER_WRITE },
    machine,
    async () => {
      const record = { topic: TOPIC, key: `key${random.between(1, KEYS)}`, value: `${++written}` };
      await producer.send(record).catch(tolerate);
    },
  );
  return {
    stop: () => loop.stop(),
    waitingFor: () => (loop.isBusy ? [`a write to ${TOPIC} waits for a response`] : []),
    async finalCheck() {
      const open = await opening;
      for (let waitedMs = 0; ; waitedMs += CHECK_MS) {
        const fresh = await load();
        fresh.close();
        const [shown, expected] = [open, fresh].map((table) => [...table].sort().join(' '));
        if (shown === expected) return open.close();
        if (waitedMs >= FINAL_MS_MAX)
          throw new InvariantViolation(
            'table keeps expired keys',
            `it is ${open.status} (${open.error?.message}) with ${shown}, and a new one has ${expected}`,
          );
        await machine.sleep(CHECK_MS);
      }
    },
  };
}
