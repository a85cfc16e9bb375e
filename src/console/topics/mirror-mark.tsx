import { Feed, useFeeds } from '../feed.ts';
import { nodes } from '../feeds.ts';
import { allows } from '../permissions.ts';
import { admin } from '../session.ts';
import { counted, duration } from '../text/format.ts';
import { standbyText } from './topic-rows.ts';

/** The read-only topics, by name. */
export const mirrored = new Feed(async () => {
  const cluster =
    nodes.value.peek() ?? (await admin().describeCluster({ includeAuthorizedOperations: true }));
  if (!allows(cluster, 'describe')) return undefined;
  // The request fails during a rolling upgrade, which is no reason to show an error.
  const mirrors = (await admin().bestEffort((quick) => quick.describeMirrors())) ?? [];
  const topics = mirrors.flatMap((mirror) => mirror.topics.map((topic) => ({ ...topic, mirror })));
  return new Map(topics.filter(({ state }) => state !== 'promoted').map((topic) => [topic.name, topic]));
}, 5_000);

/** Marks a mirrored topic in a list. The page must use the `mirrored` feed. */
export function MirrorTag({ topic }: { readonly topic: string }) {
  const status = mirrored.value.value?.get(topic);
  if (!status) return <small>ok</small>;
  const { state, mirror } = status;
  if (mirror.failure) return <span class="tag state bad">mirror failed</span>;
  if (state === 'stopped' || !mirror.activeProcess) return <span class="tag state bad">mirror stopped</span>;
  return <span class={`tag ${state === 'retrying' ? 'warning' : ''}`}>mirror</span>;
}

/** Shows the source and the lag of a mirrored topic. */
export function MirrorNotice({ topic }: { readonly topic: string }) {
  useFeeds(mirrored);
  const status = mirrored.value.value?.get(topic);
  if (!status) return null;
  const { mirror, state, lagRecords, lagSeconds, problem, warnings } = status;
  return (
    <p class="verdict neutral">
      Read-only mirror of {mirror.source}. Lag: {counted(lagRecords, 'record')},{' '}
      {duration(Math.max(1, lagSeconds) * 1000)}.{!mirror.activeProcess && ' No mirror process is running.'}
      {mirror.failure?.message && ` The last one failed: ${mirror.failure.message}.`}
      {mirror.standby && standbyText(mirror.standby)}
      {problem && ` It is ${state}: ${problem}.`}
      {warnings.map((warning) => ` Warning for ${warning}.`)}
    </p>
  );
}
