import { WHILE_DISAGREEING } from '../../core/client/admin/health/disagreements.ts';
import { describeFailureImpacts } from '../../core/client/admin/health/redundancy.ts';
import { impactTexts } from '../../core/protocol/recovery/failure-impact.ts';
import { Feed, pollIntervalFor, useFeeds } from '../feed.ts';
import { nodes, topics } from '../feeds.ts';
import { admin, theClient } from '../session.ts';

/** Reading a config of a topic costs a node as much as describing this many partitions. */
const TOPIC_COST = 10;

const impacts = new Feed(
  () => describeFailureImpacts(admin(), theClient().internalCluster()),
  () =>
    3 *
    pollIntervalFor(
      (topics.value.peek() ?? []).reduce((sum, { partitions }) => sum + TOPIC_COST + partitions.length, 0),
    ),
);

/** True if the failure of a machine or rack would do harm. Such a cluster is not called healthy. */
export const hasDomainAtRisk = (): boolean => (impacts.value.value?.domainImpacts?.length ?? 0) > 0;

/** Shows what would be lost or stop if one node, machine or rack failed. */
export function FailureImpacts({ nodesDisagree }: { readonly nodesDisagree: boolean }) {
  useFeeds(impacts);
  const report = impacts.value.value;
  const found =
    report?.impacts && impactTexts({ impacts: report.impacts, domainImpacts: report.domainImpacts ?? [] });
  const advice = impacts.value.value?.advice.join(' ');
  const brokers = nodes.value.value?.brokers ?? [];
  if (!found) return null;
  if (found.length === 0)
    return (
      <p class="verdict neutral">
        {advice ||
          (nodesDisagree ? WHILE_DISAGREEING : 'If any one node fails, nothing is lost and nothing stops.')}
      </p>
    );
  if (brokers.length === 1)
    return <p class="verdict neutral">The only node holds the only copy of everything. {advice}</p>;
  return (
    <ul class="problems impacts" aria-label="If a node, machine or rack fails">
      {found.map(({ title, lines }, at, all) => (
        <li key={title} class="warning">
          <b>{title}</b>
          {lines.map((line) => (
            <span key={line}>{line}</span>
          ))}
          {at === all.length - 1 && <span>{advice}</span>}
        </li>
      ))}
    </ul>
  );
}
