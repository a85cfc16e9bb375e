/** Plans the offsets that a restore skips, so that no new job of a queue gets the id of a lost one. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { resumeOffsetAfter } from '../../../protocol/recovery/offset-gaps.ts';
import type { Manifest } from '../manifest.ts';
import { RestoreError, type Target } from './target.ts';
import type { TargetFacts } from './target-facts.ts';
import type { TopicPlan } from './topic-plan.ts';

/**
 * Returns for each job topic, by name, the offsets at which its partitions continue. A resumed restore may skip more
 * than its first run, but never less.
 *
 * @throws RestoreError
 */
export async function planResumeOffsets(
  { admin }: Target,
  facts: TargetFacts,
  manifest: Manifest,
  topics: readonly TopicPlan[],
): Promise<Map<string, number[]>> {
  if ((await admin.describeQuorum()).catalogueLevel < FEATURE_LEVEL.standbys)
    throw new RestoreError(
      `--unique-job-ids requires feature level ${FEATURE_LEVEL.standbys}; to restore without it, pass --no-unique-job-ids`,
    );
  const planned = new Map<string, number[]>();
  for (const { name, config, partitions } of topics) {
    if (config.queueGroup === undefined) continue;
    // A point in time ends before the backup, and the replaced topic may have skipped offsets in an earlier restore.
    const backedUp = manifest.topics.find((topic) => topic.name === name)?.partitions ?? [];
    const replaced = Array.from({ length: facts.topics.get(name)?.partitionCount ?? 0 }, (_, partition) => ({
      topic: name,
      partition,
    }));
    const current = replaced.length > 0 ? await admin.listOffsets(replaced, 'latest') : [];
    const lostMs = Math.max(0, facts.wallMs - manifest.timeMs);
    planned.set(
      name,
      partitions.map(({ partition, selection }) =>
        Math.max(
          resumeOffsetAfter(Math.max(selection.endOffset, backedUp[partition]?.endOffset ?? 0), lostMs),
          resumeOffsetAfter(current[partition]?.offset ?? 0, 0),
        ),
      ),
    );
  }
  return planned;
}
