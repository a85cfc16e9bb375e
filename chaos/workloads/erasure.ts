/** Deletes and replaces marked records, and finally searches every file and object for them. */

import type { SimCluster } from '../cluster/sim-cluster.ts';
import { InvariantViolation } from '../invariants/violation.ts';
import { ActionLoop } from './action-loop.ts';
import { SideTopic } from './side-topic.ts';
import { type Part, together, type WorkloadContext, type WorkloadKind } from './workload.ts';

/** The `erasureDeadlineMs` of the nodes in a run with this workload. */
export const ERASURE_DEADLINE_MS = 8000;

/** Returns a search for the files and objects that contain a text now. */
export function fileSearch({ nodes, objectStore }: SimCluster): (text: string) => string[] {
  const files = [
    ...nodes.flatMap(({ id, machine: { disk } }) =>
      [...disk.files().keys()].map(
        (path) => [`node ${id}: ${path}`, Buffer.from(disk.peek(path) ?? [])] as const,
      ),
    ),
    ...[...objectStore.objects].map(([name, { bytes }]) => [name, Buffer.from(bytes)] as const),
  ];
  return (text) => files.filter(([, bytes]) => bytes.includes(text)).map(([name]) => name);
}

/** A marker is in neither set while the outcome of its deletion is unknown. */
interface Markers {
  readonly live: Set<string>;
  readonly deleted: Set<string>;
}

export const erasure: WorkloadKind = {
  name: 'erasure',
  pausesMs: [0],
  start(context) {
    const markers: Markers = { live: new Set(), deleted: new Set() };
    const topic = (name: string, configs: Record<string, string>, part: typeof replacing) =>
      new SideTopic(
        context,
        { name, partitions: 1, replicationFactor: 3, configs: { 'key.index.enable': 'true', ...configs } },
        () => [part(context, name, markers)],
      );
    const parts = together([
      topic('erased-table', { 'cleanup.policy': 'compact' }, replacing),
      topic('erased-log', { 'retention.ms': '-1' }, deleting),
    ]);
    return { ...parts, finalCheck: () => check(context, markers) };
  },
};

function repeating(
  context: WorkloadContext,
  topic: string,
  act: (marker: () => string) => Promise<void>,
): Part {
  let count = 0;
  const loop = new ActionLoop(context, context.machine(topic), () => act(() => `<${topic} ${count++}>`));
  return { stop: () => loop.stop(), waitingFor: () => (loop.isBusy ? [`a change of ${topic} waits`] : []) };
}

function replacing(context: WorkloadContext, topic: string, { live, deleted }: Markers): Part {
  const { random } = context;
  const producer = context.machine(topic).client().producer();
  const rows: { key: string; value: string }[] = [];
  return repeating(context, topic, async (marker) => {
    const old = random.chance(0.6) ? rows.shift() : undefined;
    const key = old?.key ?? marker();
    const value = old && random.chance(0.5) ? null : marker();
    if (old) live.delete(old.value);
    await producer.send({ topic, key, value });
    if (old) deleted.add(old.value);
    if (value === null) deleted.add(key);
    else {
      live.add(value);
      rows.push({ key, value });
    }
  });
}

function deleting(context: WorkloadContext, topic: string, { live, deleted }: Markers): Part {
  const { random } = context;
  const client = context.machine(topic).client();
  const [producer, admin] = [client.producer(), client.admin({ timeoutMs: 5000 })];
  const written: { text: string; offset: number }[] = [];
  return repeating(context, topic, async (marker) => {
    // These records share a batch, so most deletions end inside one.
    const sends = [marker(), marker(), marker()].map(async (text) => {
      const { offset } = await producer.send({ topic, key: text, value: text });
      return { text, offset };
    });
    for (const record of await Promise.all(sends)) {
      written.push(record);
      live.add(record.text);
    }
    const gone = written.splice(0, random.between(0, 4));
    const last = gone.at(-1);
    if (!last) return;
    for (const { text } of gone) live.delete(text);
    context.recorder.deletesBefore({ topic, partition: 0 }, last.offset + 1);
    await admin.deleteRecords([{ topic, partition: 0, offset: last.offset + 1 }]);
    for (const { text } of gone) deleted.add(text);
  });
}

async function check({ cluster, machine }: WorkloadContext, { live, deleted }: Markers): Promise<void> {
  await machine('erased-log').sleep(ERASURE_DEADLINE_MS);
  const filesWith = fileSearch(cluster);
  for (const text of deleted) {
    const [file] = filesWith(text);
    if (file) throw new InvariantViolation('erased by the deadline', `${text} is in ${file}`);
  }
  for (const text of live) {
    const files = filesWith(text);
    const isKept =
      files.some((name) => name.endsWith('.segment')) ||
      files.filter((name) => name.endsWith('.log')).length >= 3;
    if (!isKept) throw new InvariantViolation('erasure keeps live records', `${text} is only in [${files}]`);
  }
}
