import { OPEN_LISTENERS } from '../../../protocol/messages/describe-configs.ts';
import type { Admin, ClusterDescription, Odradek, TopicPartition } from '../../node.ts';
import { partitionName } from '../../topic-partition.ts';
import type { BrokerLogs, Moving } from './partition-health.ts';

/** A broker that has just died must not hold up the picture of the others. */
const BROKER_TIMEOUT_MS = 2000;

/**
 * Asks every broker that is not fenced for its logs, either of these partitions or of all. Brokers that do
 * not answer are left out.
 */
export async function gatherLogs(
  client: Odradek,
  { brokers }: ClusterDescription,
  of: readonly TopicPartition[] | null = null,
): Promise<BrokerLogs> {
  const admin = client.admin({ timeoutMs: BROKER_TIMEOUT_MS });
  const answers = await Promise.all(
    brokers
      .filter(({ isFenced }) => !isFenced)
      .map(async ({ id }) => [id, await within(admin.describeLogDirs(id, of))] as const),
  );
  return new Map(answers.flatMap(([id, dirs]) => (dirs === undefined ? [] : [[id, dirs] as const])));
}

/** The listeners of each broker where nobody from another machine has to prove who they are, as far as it says. */
export async function gatherOpenListeners(
  client: Odradek,
  { brokers }: ClusterDescription,
): Promise<ReadonlyMap<number, string>> {
  const admin = client.admin({ timeoutMs: BROKER_TIMEOUT_MS });
  const answers = await Promise.all(
    brokers
      .filter(({ isFenced }) => !isFenced)
      .map(async ({ id }) => {
        const configs = await within(admin.describeConfigs({ broker: id }));
        return [id, configs?.find(({ name }) => name === OPEN_LISTENERS)?.value ?? ''] as const;
      }),
  );
  return new Map(answers.filter(([, listeners]) => listeners !== ''));
}

/** Lists the partitions that are on their way to other nodes. None if the cluster does not say. */
export async function gatherMoving(client: Odradek): Promise<Moving> {
  const listed = await within(client.admin({ timeoutMs: BROKER_TIMEOUT_MS }).listPartitionReassignments());
  return new Map(listed?.map((each) => [partitionName(each), each]));
}

/**
 * Resolves with the answer, or with undefined when it fails or is late, because a request may wait for longer
 * than an operator does.
 */
export async function within<T>(answer: Promise<T>): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), BROKER_TIMEOUT_MS);
  });
  try {
    return await Promise.race([answer.catch(() => undefined), late]);
  } finally {
    clearTimeout(timer);
  }
}

/** The topic's `min.insync.replicas`; 1 when the configs cannot be read. */
export async function minInSyncReplicas(admin: Admin, topic: string): Promise<number> {
  const configs = await within(admin.describeConfigs({ topic }));
  return Number(configs?.find(({ name }) => name === 'min.insync.replicas')?.value ?? 1);
}

type Quorum = Awaited<ReturnType<Admin['describeQuorum']>>;

/**
 * Voters that lost their disk: the same id is now an observer from another directory. Nothing else reports
 * the lost vote.
 */
export function votersLost({
  currentVoters,
  observers,
}: Pick<Quorum, 'currentVoters' | 'observers'>): number[] {
  const ids = new Set(observers.map(({ replicaId }) => replicaId));
  return currentVoters.map(({ replicaId }) => replicaId).filter((id) => ids.has(id));
}
