/** Decides the lag or problem of each part of an application from what the cluster reports. Pure. */

import type { MarkedPart } from '../../app/apply/mark.ts';
import type { GroupLag, QueueDescription, TopicDescription } from '../../client/index.ts';
import type { Connector, Problem } from '../../connectors/runtime/list/connector.ts';
import { figureOf, figureText } from '../queues/figures.ts';
import { queuePath } from '../queues/names.ts';
import { linkTo } from '../route.ts';
import { bytes, counted, shortCount } from '../text/format.ts';

/** Holds the error for a name that could not be described, and lacks a name for which no time was left. */
export type Readings<T> = ReadonlyMap<string, T | Error>;

export interface Observed {
  readonly topics: Readings<TopicDescription>;
  readonly queues: Readings<QueueDescription>;
  /** The groups of views, and of sinks that are not among the connectors. */
  readonly groups: Readings<GroupLag>;
  readonly connectors: readonly Connector[];
  /** Whether each dead letter topic of a connector has records. */
  readonly deadLetters: Readings<boolean>;
}

export interface Finding {
  readonly level: 'bad' | 'warning' | 'unknown' | 'good';
  /** Fits in the part's box. */
  readonly label: string;
  /** The cause and the remedy. Only a problem has them. */
  readonly detail?: string;
  /** The page with the details, if it is not that of the part. */
  readonly link?: string;
}

const LEVELS: readonly Finding['level'][] = ['bad', 'warning', 'unknown', 'good'];
export const worstFirst = (a: Finding, b: Finding): number =>
  LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level);

const APPLY = 'Run "odradek apply FILE" to create it.';
const RUN = 'Start "odradek run FILE", or check its log.';
const good = (label: string): Finding => ({ level: 'good', label });
const missing = (what: string): Finding => ({
  level: 'bad',
  label: `missing ${what}`,
  detail: `The ${what} does not exist. ${APPLY}`,
});
const NOT_STARTED: Finding = { level: 'warning', label: 'not started', detail: `It has not run yet. ${RUN}` };

export const stateTopicOf = (source: string): string => `${source}.source-state`;

export const deadLetterTopicOf = ({ kind, source, deadLetterTopic }: MarkedPart): string | undefined =>
  kind === 'outbox' ? `${source}.dead-letters` : deadLetterTopic;

/** Returns the findings of one of `parts`, worst first. */
export function findingsOf(part: MarkedPart, parts: readonly MarkedPart[], observed: Observed): Finding[] {
  // No current instance runs a retired part, so a stopped one is no problem.
  if (part.retired) return [{ level: 'unknown', label: 'retired' }];
  return [...ownFindings(part, parts, observed), ...deadLetterFindings(part, observed)].sort(worstFirst);
}

function ownFindings(part: MarkedPart, parts: readonly MarkedPart[], observed: Observed): Finding[] {
  const ofQueue = (judge: (queue: QueueDescription) => Finding[]) =>
    judged(observed.queues.get(part.queue ?? part.name), [missing('queue')], judge);
  switch (part.kind) {
    case 'queue':
      return ofQueue(queueFindings);
    case 'worker':
      return ofQueue(workerFindings);
    case 'schedule':
      return ofQueue((queue) => scheduleFindings(queue, parts));
    case 'outbox':
      return sourceFindings(part, observed);
    case 'table':
      return [...sourceFindings(part, observed), ...topicFindings(part, observed)];
    case 'view':
      return [...groupFindings(part, observed), ...topicFindings(part, observed)];
    case 'sink': {
      const sink = observed.connectors.find(({ kind, name }) => kind === 'sink' && name === part.group);
      return sink ? connectorFindings(sink, sink.problems) : groupFindings(part, observed);
    }
    default:
      return topicFindings(part, observed);
  }
}

/** Only the cluster's own word makes something absent. What could not be read is neither absent nor healthy. */
function judged<T>(
  reading: T | Error | undefined,
  ifAbsent: Finding[],
  judge: (value: T) => Finding[],
): Finding[] {
  if (reading === undefined)
    return [
      {
        level: 'unknown',
        label: 'not checked',
        detail: 'The cluster responded too slowly to check every part.',
      },
    ];
  if (!(reading instanceof Error)) return judge(reading);
  const code = String(Object(reading).code);
  if (code.startsWith('UNKNOWN_TOPIC') || code === 'GROUP_ID_NOT_FOUND') return ifAbsent;
  const label = code.endsWith('_AUTHORIZATION_FAILED') ? 'no permission' : 'unavailable';
  return [{ level: 'unknown', label, detail: reading.message }];
}

function topicFindings({ kind, name, topic = name }: MarkedPart, { topics }: Observed): Finding[] {
  const absent = {
    ...missing('topic'),
    ...(kind === 'external' && { detail: 'The topic does not exist. Its owner must create it.' }),
  };
  return judged(topics.get(topic), [absent], ({ partitions }) => {
    const offline = partitions.filter(({ leader }) => leader === null).length;
    if (offline === 0) return [good(counted(partitions.length, 'partition'))];
    return [
      {
        level: 'bad',
        label: `${counted(offline, 'partition')} offline`,
        detail: 'A partition without a leader cannot be read or written.',
        link: linkTo(['topics', topic, 'partitions']),
      },
    ];
  });
}

function queueFindings(queue: QueueDescription): Finding[] {
  const found = [good(`${figureText(queue, 'waiting')} waiting`)];
  const warn = (label: string, detail: string, ...tab: string[]) =>
    found.push({ level: 'warning', label, detail, link: linkTo(queuePath(queue.name, ...tab)) });
  if (queue.paused) warn('paused', 'No worker starts a job until the queue is resumed.');
  else if (queue.waiting > 0 && figureOf(queue, 'workers') === 0)
    warn(
      `${shortCount(queue.waiting)} waiting, no worker`,
      'The jobs stay in the queue until a worker starts.',
    );
  if (queue.dead > 0)
    warn(
      counted(queue.dead, 'dead letter'),
      'These jobs have failed permanently. Redrive or purge them.',
      'dead',
    );
  for (const problem of queue.problems) warn('problem', problem);
  return found;
}

function workerFindings(queue: QueueDescription): Finding[] {
  const workers = figureOf(queue, 'workers');
  if (workers === null) return [{ level: 'unknown', label: 'not counted' }];
  if (workers === 0) return [{ level: 'warning', label: 'no worker', detail: RUN }];
  return [good(`${counted(workers, 'worker')}, ${figureText(queue, 'running')} running`)];
}

/** Listing the schedules would require the permission to read their jobs, so only their number is compared. */
function scheduleFindings(queue: QueueDescription, parts: readonly MarkedPart[]): Finding[] {
  const stored = figureOf(queue, 'schedules');
  const declared = parts.filter((part) => part.queue === queue.name && !part.retired).length;
  if (stored === null) return [{ level: 'unknown', label: 'not counted' }];
  if (stored === 0) return [missing('schedule')];
  if (stored >= declared) return [good('scheduled')];
  return [
    {
      level: 'warning',
      label: 'may be missing',
      detail: `The queue has ${stored} of ${declared} schedules. ${APPLY}`,
    },
  ];
}

function groupFindings({ group = '' }: MarkedPart, { groups }: Observed): Finding[] {
  return judged(groups.get(group), [NOT_STARTED], ({ members, partitions, totalLag }) => {
    // The total lacks a partition that is offline, or that has records but no commit yet.
    const isKnown = partitions.every(({ lag, endOffset }) => lag !== null || endOffset === 0);
    const lag = `lag ${isKnown ? shortCount(totalLag) : 'unknown'}`;
    if (members.length === 0)
      return [
        {
          level: 'warning',
          label: `stopped, ${lag}`,
          detail: `No instance is running. ${RUN}`,
          link: linkTo(['groups', group]),
        },
      ];
    return [{ level: isKnown ? 'good' : 'unknown', label: lag }];
  });
}

/** All tables and the outbox share one source, and each shows only the problems that affect it. */
function sourceFindings(
  { kind, topic, source = '' }: MarkedPart,
  { connectors, topics }: Observed,
): Finding[] {
  const connector = connectors.find((each) => each.kind === 'source' && each.name === source);
  if (!connector) return judged(topics.get(stateTopicOf(source)), [NOT_STARTED], () => [NOT_STARTED]);
  const affects = ({ subject, cause }: Problem) =>
    subject === null || (kind === 'outbox' ? cause === 'outbox-stuck' : subject.endsWith(`(topic ${topic})`));
  const found = connectorFindings(connector, connector.problems.filter(affects));
  // Beside tables, the lag is that of their replication slot, which the outbox does not use.
  const hasOwnLag = kind !== 'outbox' || connector.lagUnit === 'records';
  return found.map((each) => (each.level === 'good' && !hasOwnLag ? good('running') : each));
}

function connectorFindings(
  { name, state, lag, lagUnit }: Connector,
  problems: readonly Problem[],
): Finding[] {
  const level = state === 'failed' || state === 'down' ? 'bad' : state === 'unknown' ? 'unknown' : 'warning';
  const link = linkTo(['connectors'], { q: name });
  const found = problems.map(({ cause, message }): Finding => {
    const label = cause === 'denied' ? 'no permission' : cause.toLowerCase().replace(/[-_]/g, ' ');
    return { level, label, detail: message, link };
  });
  if (lag === null) return [...found, { level: 'unknown', label: 'lag unknown' }];
  return [...found, good(`lag ${lagUnit === 'bytes' ? bytes(lag) : shortCount(lag)}`)];
}

function deadLetterFindings(part: MarkedPart, { deadLetters }: Observed): Finding[] {
  const topic = deadLetterTopicOf(part);
  if (topic === undefined) return [];
  const found: Finding = {
    level: 'warning',
    label: 'dead letters',
    detail: `The topic ${topic} holds rejected records.`,
    link: linkTo(['topics', topic]),
  };
  return judged(deadLetters.get(topic), [], (hasRecords) => (hasRecords ? [found] : []));
}
