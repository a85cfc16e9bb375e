/**
 * Deletes and replaces marked records, and finally searches every file and object for them. A group that has stopped
 * reading must keep its tombstones as long as the deadline allows, and be reported for those that it loses.
 */

import type { SimCluster } from '../../cluster/sim-cluster.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import { SideTopic } from '../side-topic.ts';
import { type Part, together, type WorkloadContext, type WorkloadKind } from '../workload.ts';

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
  /** True once a group has committed an offset in the compacted topic. */
  hasStoppedGroup?: boolean;
}

const TABLE = 'erased-table';
const STOPPED_GROUP = 'stopped-reader';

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
      topic(TABLE, { 'cleanup.policy': 'compact' }, replacing),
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

function replacing(context: WorkloadContext, topic: string, markers: Markers): Part {
  const { live, deleted } = markers;
  const { random } = context;
  const client = context.machine(topic).client();
  const [producer, admin] = [client.producer(), client.admin({ timeoutMs: 5000 })];
  const rows: { key: string; value: string }[] = [];
  return repeating(context, topic, async (marker) => {
    const old = random.chance(0.6) ? rows.shift() : undefined;
    const key = old?.key ?? marker();
    const value = old && random.chance(0.5) ? null : marker();
    if (old) live.delete(old.value);
    const { offset } = await producer.send({ topic, key, value });
    if (old) deleted.add(old.value);
    if (value === null) deleted.add(key);
    else {
      live.add(value);
      rows.push({ key, value });
    }
    if (markers.hasStoppedGroup || !random.chance(0.2)) return;
    await admin.alterOffsets(STOPPED_GROUP, [{ topic, partition: 0, offset: offset + 1 }]);
    markers.hasStoppedGroup = true;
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

function checkErased(cluster: SimCluster, deleted: Iterable<string>): void {
  const filesWith = fileSearch(cluster);
  for (const text of deleted) {
    const [file] = filesWith(text);
    if (file) throw new InvariantViolation('erased by the deadline', `${text} is in ${file}`);
  }
}

/** Deletes one more key, and lets the deadline pass. */
async function checkStoppedGroup({ cluster, machine }: WorkloadContext): Promise<void> {
  const reader = machine('stopped-reader');
  const client = reader.client();
  const [producer, key] = [client.producer(), '<unread>'];
  // The size causes a compaction at once, so that only the group keeps the tombstone.
  await producer.send({ topic: TABLE, key, value: 'x'.repeat(50_000) });
  const { offset } = await producer.send({ topic: TABLE, key, value: null });
  await reader.sleep(0.6 * ERASURE_DEADLINE_MS);
  if (fileSearch(cluster)(key).length === 0)
    throw new InvariantViolation('tombstones wait for groups', `offset ${offset} of ${TABLE} is gone`);
  await reader.sleep(0.4 * ERASURE_DEADLINE_MS);
  checkErased(cluster, [key]);
  const { missedDeletions: [missed] = [] } = await client.admin().describeGroupLag(STOPPED_GROUP);
  if (missed?.offset !== offset + 1)
    throw new InvariantViolation(
      'missed deletions are reported',
      `offset ${offset} of ${TABLE} is gone, but the report is ${JSON.stringify(missed)}`,
    );
}

async function check(context: WorkloadContext, markers: Markers): Promise<void> {
  const { cluster, machine } = context;
  const { live, deleted } = markers;
  if (markers.hasStoppedGroup) await checkStoppedGroup(context);
  else await machine('erased-log').sleep(ERASURE_DEADLINE_MS);
  checkErased(cluster, deleted);
  const filesWith = fileSearch(cluster);
  for (const text of live) {
    const files = filesWith(text);
    const isKept =
      files.some((name) => name.endsWith('.segment')) ||
      files.filter((name) => name.endsWith('.log')).length >= 3;
    if (!isKept) throw new InvariantViolation('erasure keeps live records', `${text} is only in [${files}]`);
  }
}
