/** Prints the state of standbys, and runs `odradek mirror recover` and `odradek mirror retire`. */

import type { MirrorStatus } from '../../core/client/admin/operation-types.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { isHolding } from '../../mirrors/metadata/sections/standbys.ts';
import { DescribeStandbys, RecoverTopic, RetireStandby } from '../../mirrors/protocol/messages/standby.ts';
import type { RemoteCluster } from '../../mirrors/runner/remote-cluster.ts';
import { say, sayJson } from '../output.ts';
import { withTarget } from './clusters.ts';

interface Options {
  readonly bootstrap: string;
  readonly json: boolean;
}

/** What a standby leaves to the operator. */
export const NEVER_FOLLOWED =
  'broker configs, transactional ids, and the topic configs for replication, flushing and tiered storage';

const timeText = (ms: number) => new Date(ms).toISOString();

/** Describes the cut of a standby, and the copies that it has hidden. */
export function standbyLines({ standby, deletedTopics = [], activeProcess }: MirrorStatus): string[] {
  const lines = deletedTopics.map(
    ({ name, deleteAtMs }) =>
      `The source has deleted ${name}. "odradek mirror recover ${name}" works until ${timeText(deleteAtMs)}.`,
  );
  if (!standby) return lines;
  const { recoveryPointSeconds: seconds, problem, isSealed, localUsers } = standby;
  return [
    seconds === null
      ? 'Recovery point: none, because the standby holds no consistent cut.'
      : `Recovery point: ${seconds.toFixed(1)} s.`,
    ...(isSealed ? ['A promotion has stopped the cuts; run "odradek mirror promote" again.'] : []),
    ...(problem && activeProcess ? [`No newer cut: ${problem}`] : []),
    ...(localUsers.length > 0 && seconds !== null
      ? [`Users that only the standby has: ${localUsers.join(', ')}`]
      : []),
    ...lines,
  ];
}

/** Describes the standbys of which a cluster is the source. */
export async function sourceLines(cluster: RemoteCluster): Promise<string[]> {
  try {
    const { standbys, nowMs } = await cluster.retry(() => cluster.sendAny(DescribeStandbys, { topics: [] }));
    return standbys.map((standby) => {
      const { name, targetClusterId, timeMs, renewedMs, holdMs } = standby;
      const cut = timeMs < 0 ? 'no cut yet' : `the cut of ${timeText(timeMs)}`;
      const hold = isHolding(standby, nowMs)
        ? `Compaction and purging wait for it, without its mirror until ${timeText(renewedMs + holdMs)}`
        : 'Its mirror is gone, and its hold has lapsed';
      return printable(
        `The cluster ${targetClusterId} is the standby ${name} of this one, and holds ${cut}. ${hold}.`,
      );
    });
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return [];
    throw error;
  }
}

/** Runs `odradek mirror recover`. */
export async function recover({
  bootstrap,
  json,
  topic,
  as: newName = `${topic}.recovered`,
}: Options & { readonly topic: string; readonly as?: string | undefined }): Promise<void> {
  const { mirror } = await withTarget(bootstrap, (target) =>
    target.sendAny(RecoverTopic, { topic, newName }),
  );
  if (json) sayJson({ topic: newName, mirror });
  else
    say(
      `Recovered ${topic} as the read-only topic ${newName}. To make it writable, run "odradek mirror promote --force --name ${mirror}".`,
    );
}

/** Runs `odradek mirror retire`. */
export async function retire({
  bootstrap,
  json,
  name = 'default',
}: Options & { readonly name?: string | undefined }): Promise<void> {
  const { wasSource, wasTarget } = await withTarget(bootstrap, (cluster) =>
    cluster.sendAny(RetireStandby, { name }),
  );
  if (!wasSource && !wasTarget)
    throw new Error(
      `this cluster holds nothing for a standby "${name}"; "odradek mirror status" lists the standbys`,
    );
  if (json) sayJson({ name, wasSource, wasTarget });
  if (!json && wasSource)
    say(`Compaction and purging no longer wait for the standby ${name}, unless its mirror runs again.`);
  if (!json && wasTarget)
    say(
      `The mirror ${name} no longer holds a cut. Its topics stay read-only until you promote or delete them.`,
    );
}
