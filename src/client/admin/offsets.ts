import { KafkaError } from '../../protocol/errors.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { commitsOf, NO_MEMBER, OffsetCommitter } from '../consumer/offset-committer.ts';
import type { PartitionOffset } from '../consumer/options.ts';
import { ClientError, mustRejoin } from '../errors.ts';

/** Commits offsets for an empty group, retrying until the monotonic deadline. */
export async function alterGroupOffsets(
  cluster: Cluster,
  group: string,
  offsets: readonly PartitionOffset[],
  deadlineMs: number,
): Promise<void> {
  const commits = await commitsOf(cluster, offsets, deadlineMs);
  try {
    await new OffsetCommitter(cluster, group, () => NO_MEMBER).commit(commits, deadlineMs, true);
  } catch (error) {
    if (!(error instanceof ClientError && mustRejoin(error.cause))) throw error;
    const message = `group ${group} has members, whose commits would overwrite these offsets; stop them first`;
    throw new KafkaError('NON_EMPTY_GROUP', message, { cause: error });
  }
}
