import { useEffect } from 'preact/hooks';
import { describeSwitches } from '../../mirrors/client/switches.ts';
import { Feed, useFeeds } from '../feed.ts';
import { moving, quorum, topics } from '../feeds.ts';
import { operation, progressText, sentence, stateText, titleOf } from '../moves/operation.ts';
import { may } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin, theClient } from '../session.ts';
import { bytes, counted, duration, rate, shortCount, time } from '../text/format.ts';
import { lazyPage } from '../ui/lazy-page.tsx';
import { NodeMark } from '../ui/node-mark.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { FailureImpacts, hasDomainAtRisk } from './failure-impacts.tsx';
import { nodeRate } from './history.ts';
import { knownCluster } from './known.ts';
import { disagreementProblems, erasureProblems, nodeConfigs, nodeVersion } from './node-configs.ts';
import { type NodeRow, nodeRows } from './node-rows.ts';
import { NodeState } from './node-state.tsx';
import { type Problem, problemsOf } from './problems.ts';
import { queueCheck } from './queue-check.ts';

/** The chart's library is an eighth of the first page, and has nothing to draw until the second poll. */
const Throughput = lazyPage(() => import('./throughput-panel.tsx').then((all) => all.ThroughputPanel));

/** The home page, which shows current problems, write throughput and the nodes. */
export function ClusterPage() {
  const hasQueues = topics.value.value?.some(({ queue }) => queue) === true;
  useFeeds(quorum);
  useEffect(() => (hasQueues ? queueCheck.watch() : undefined), [hasQueues]);
  const mayReadConfigs = may('describeConfigs');
  useEffect(() => (mayReadConfigs ? nodeConfigs.watch() : undefined), [mayReadConfigs]);
  const known = knownCluster();
  if (!known || !(topics.value.value || topics.error.value)) return <p class="waiting">Loading…</p>;
  const disagreements = disagreementProblems();
  const problems = [...problemsOf(known), ...disagreements, ...erasureProblems()];
  return (
    <>
      <header class="page-head">
        <h1>Cluster</h1>
      </header>
      {may('describe') && <SwitchNotices />}
      <HealthSummary
        problems={problems}
        ofQueues={hasQueues ? problemsOfQueues() : []}
        topics={known.topics}
        nodes={known.cluster.brokers.length}
      />
      {may('describe') && <MoveNotice />}
      {may('describe') && <FailureImpacts nodesDisagree={disagreements.length > 0} />}
      {may('describe') && <Throughput />}
      <section class="panel">
        <Table
          label="Nodes"
          columns={[...COLUMNS, ...(may('describe') ? MEASURED : []), ...(mayReadConfigs ? [VERSION] : [])]}
          rows={nodeRows(known)}
          keyOf={({ id }) => id}
          linkOf={({ id }) => linkTo(['nodes', String(id)])}
        />
      </section>
      {may('describe') && <LastBackup />}
    </>
  );
}

function problemsOfQueues(): readonly Problem[] | undefined {
  const error = queueCheck.error.value;
  if (!error) return queueCheck.value.value;
  return [{ level: 'warning', what: 'The queues could not be checked', next: error.message, at: ['queues'] }];
}

interface HealthSummaryProps {
  readonly problems: readonly Problem[];
  /** The problems of the job queues, or undefined until they are known. */
  readonly ofQueues: readonly Problem[] | undefined;
  readonly topics: readonly { readonly isInternal: boolean; readonly partitions: readonly unknown[] }[];
  readonly nodes: number;
}

function HealthSummary({ problems, ofQueues, topics, nodes }: HealthSummaryProps) {
  const all = [...problems, ...(ofQueues ?? [])];
  const isHealthy = ofQueues?.length === 0 && !hasDomainAtRisk();
  // Count the topics that the topic list shows by default.
  const listed = topics.filter(({ isInternal }) => !isInternal);
  const partitions = listed.reduce((sum, topic) => sum + topic.partitions.length, 0);
  const parts = [counted(nodes, 'node'), counted(listed.length, 'topic'), counted(partitions, 'partition')];
  return (
    <div role="status">
      {all.length > 0 && (
        <ul class="problems" aria-label="Problems">
          {all.map(({ level, what, next, at }) => (
            <li key={what} class={level}>
              <b>
                {at ? <a href={linkTo(at, at[0] === 'topics' ? { show: 'problems' } : {})}>{what}</a> : what}
              </b>
              <span>{next}</span>
            </li>
          ))}
        </ul>
      )}
      {problems.length === 0 && (
        <p class={`verdict ${isHealthy ? '' : 'neutral'}`}>
          <b class={isHealthy ? 'good' : ''}>
            {isHealthy && may('describe') ? 'The cluster is healthy.' : 'All nodes are up.'}
          </b>{' '}
          {may('describe')
            ? `${parts.join(', ')}, every replica in sync${moving.value.size > 0 ? ', except for the copies that moves are making' : ''}.`
            : 'More details require the describe permission on the cluster.'}
        </p>
      )}
    </div>
  );
}

const COLUMNS: readonly Column<NodeRow>[] = [
  { title: 'Node', width: 0.8, by: ({ id }) => id, cell: ({ id }) => <NodeMark id={id} /> },
  {
    title: 'State',
    width: 1.5,
    by: ({ isDown, isDegraded, drain }) => (isDown || isDegraded ? 2 : Number(drain !== undefined)),
    cell: (node) => <NodeState {...node} />,
  },
  { title: 'Role', by: ({ role = '' }) => role, cell: ({ role = '–' }) => role, width: 1.3 },
  { title: 'Address', cell: ({ address }) => address, isExtra: true, width: 2.1 },
  { title: 'Rack', by: ({ rack }) => rack ?? '', cell: ({ rack }) => rack ?? '–', isExtra: true },
  { title: 'Leaders', by: ({ leads }) => leads, cell: ({ leads }) => shortCount(leads), isNumber: true },
  {
    title: 'Replicas',
    by: ({ replicas }) => replicas,
    cell: ({ replicas }) => shortCount(replicas),
    isNumber: true,
    isExtra: true,
  },
];

/**
 * The node table's columns that are computed from DescribeLogDirs responses. They are listed separately
 * because that request requires the describe permission on the cluster.
 */
const MEASURED: readonly Column<NodeRow>[] = [
  {
    title: 'Records/s',
    width: 1.25,
    cell: ({ id }) => rate(nodeRate(id)),
    isNumber: true,
  },
  {
    title: 'Log size',
    width: 1.1,
    by: ({ logBytes }) => logBytes ?? -1,
    cell: ({ logBytes }) => (logBytes === undefined ? '–' : bytes(logBytes)),
    isNumber: true,
    isExtra: true,
  },
  {
    title: 'Disk free',
    by: ({ disk }) => disk?.freeBytes ?? -1,
    cell: ({ disk }) => disk && <Disk {...disk} />,
    isExtra: true,
    width: 1.9,
  },
];

const VERSION: Column<NodeRow> = {
  title: 'Version',
  cell: ({ id }) => nodeVersion(id) ?? '–',
  isExtra: true,
  width: 1.3,
};

function Disk({ usedShare, freeBytes }: NonNullable<NodeRow['disk']>) {
  return (
    <span class="disk">
      <meter
        min={0}
        max={1}
        low={0.1}
        high={0.2}
        optimum={1}
        value={1 - usedShare}
        aria-label="Free disk space"
      />
      {bytes(freeBytes)}
    </span>
  );
}

// The request fails during a rolling upgrade, which is no reason to show an error.
const backups = new Feed(() => admin().bestEffort((quick) => quick.describeBackups()), 5_000);

const toSecond = (ms: number) => time(ms).replace(/\.\d+$/, '');

/** Shows the last complete backup, and whether one is running. */
function LastBackup() {
  useFeeds(backups);
  const status = backups.value.value;
  if (!status) return null;
  const { last, running } = status;
  return (
    <p class="verdict neutral">
      {last ? (
        <>
          Last backup: {toSecond(last.timeMs)} ({duration(Math.max(1_000, Date.now() - last.timeMs))} ago),{' '}
          {bytes(last.sizeBytes)}.
        </>
      ) : (
        <>
          This cluster has no backup. Run <code>odradek backup create</code> to take one.
        </>
      )}
      {running[0] && ` A backup has been running since ${toSecond(running[0].startedMs)}.`}
    </p>
  );
}

/** Shows the running operation, or the moves that were started without one. */
function MoveNotice() {
  useFeeds(operation);
  const running = operation.value.value?.endedMs === null ? operation.value.value : undefined;
  if (!running && moving.value.size === 0) return null;
  const title = running
    ? `${titleOf(running)}: ${stateText(running)}`
    : `${counted(moving.value.size, 'partition')} moving`;
  const text = running
    ? [running.obstacle && sentence(running.obstacle.message), progressText(running)]
        .filter(Boolean)
        .join(' ')
    : 'The old replicas serve each partition until the new ones are in sync.';
  return (
    <ul class="problems" aria-label="Moves">
      <li class={running?.obstacle ? 'warning' : 'activity'}>
        <b>
          <a href={linkTo(['moves'])}>{title}</a>
        </b>
        <span>{text}</span>
      </li>
    </ul>
  );
}

const switches = new Feed(() => describeSwitches(theClient().internalCluster()), 5_000);

/** Shows that a planned switch has frozen the cluster, or has moved its topics. */
function SwitchNotices() {
  useFeeds(switches);
  return (
    <>
      {switches.value.value?.map(({ isFinished, text }) => (
        <p key={text} class={isFinished ? 'verdict neutral' : 'failure'}>
          {text}
        </p>
      ))}
    </>
  );
}
