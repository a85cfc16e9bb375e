/** Configs come from the later backup or stay as they are, so a point in time does not undo a pause. */

import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { forEachConcurrently } from '../../../core/platform/worker-pool.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { shareConfigOf } from '../../../queues/metadata/share-config.ts';
import type { GroupPlan } from './group-plan.ts';
import type { History } from './history.ts';
import type { Target } from './target.ts';
import { listOf, type TopicPlan } from './topic-plan.ts';

const GROUPS_AT_ONCE = 16;

/** Names the queues and schedules whose pause may differ from that at the point in time. */
export async function pauseWarnings(
  target: Target,
  { backup, earlier, untilMs }: History,
  topics: readonly TopicPlan[],
  groups: readonly GroupPlan[],
): Promise<string[]> {
  if (untilMs === undefined) return [];
  const willBePaused = new Map<string, boolean>();
  await forEachConcurrently(
    groups.filter(({ isShare }) => isShare),
    GROUPS_AT_ONCE,
    async ({ groupId }) => {
      willBePaused.set(
        groupId,
        (await isPausedNow(target, groupId)) ?? shareConfigOf(backup.image, groupId).isPaused,
      );
    },
  );
  const images = [earlier?.image, backup.image];
  const changed = (isPaused: boolean) =>
    [...willBePaused.keys()]
      .sort()
      .filter(
        (groupId) =>
          willBePaused.get(groupId) === isPaused &&
          images.some((image) => (image ? shareConfigOf(image, groupId).isPaused : false) !== isPaused),
      );
  const pausesSchedules = (image: MetadataImage | undefined, name: string) =>
    image?.topicByName(name)?.config.pausesSchedules === true;
  const schedules = topics
    .map(({ name }) => name)
    .filter((name) => pausesSchedules(backup.image, name) && !pausesSchedules(earlier?.image, name));
  const warn = (text: string, names: readonly string[], remedy: string) =>
    names.length > 0 ? [`${text} at the point in time: ${listOf(names)}. ${remedy}`] : [];
  return [
    ...warn(
      'These queues will be paused, although they may have been running',
      changed(true),
      'To resume one, run "odradek queues resume NAME"',
    ),
    ...warn(
      'These queues will not be paused, although they may have been',
      changed(false),
      'To pause one, run "odradek queues pause NAME" before its workers start',
    ),
    ...warn(
      'The schedules in these topics will be paused, although they may have been running',
      schedules,
      'To resume them, set delay.schedules.paused=false',
    ),
  ];
}

/** Returns undefined unless the receiving cluster has configs for the group, which a restore keeps. */
async function isPausedNow({ admin }: Target, group: string): Promise<boolean | undefined> {
  try {
    const own = (await admin.describeConfigs({ group })).filter(({ source }) => source === 'group');
    return own.length > 0
      ? own.some(({ name, value }) => name === 'share.paused' && value === 'true')
      : undefined;
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'GROUP_AUTHORIZATION_FAILED') return undefined;
    throw error;
  }
}
