import type { ComponentType } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { QueueDescription } from '../../client/index.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { checkQueueName } from '../../queues/client/names.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { counted } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { Tabs } from '../ui/tabs.tsx';
import { DeadLetters } from './dead-letters.tsx';
import { DelayedJobs, Schedules } from './delayed-jobs.tsx';
import { type Figure, figureOf, figureText } from './figures.ts';
import { JobDialog } from './job-dialog.tsx';
import { Jobs } from './jobs.tsx';
import { LargestKeys } from './largest-keys.tsx';
import { queueNamed, queuePath } from './names.ts';
import { type TabProps, useQueueAccess } from './queue-access.ts';
import { QueueActions } from './queue-actions.tsx';
import { Problems } from './queues-page.tsx';
import { CompletedJobs, JobsByState, WaitingParents } from './tracked-jobs.tsx';

interface Tab {
  readonly name: string;
  readonly title: string;
  readonly View: ComponentType<TabProps>;
  readonly figure?: Figure;
}

const TABS: readonly [Tab, ...Tab[]] = [
  { name: 'jobs', title: 'In the queue', View: Jobs },
  { name: 'delayed', title: 'Delayed', View: DelayedJobs, figure: 'delayed' },
  { name: 'schedules', title: 'Schedules', View: Schedules, figure: 'schedules' },
  { name: 'parents', title: 'Waiting parents', View: WaitingParents, figure: 'waitingChildren' },
  { name: 'completed', title: 'Completed', View: CompletedJobs, figure: 'completed' },
  { name: 'dead', title: 'Dead letters', View: DeadLetters, figure: 'dead' },
  { name: 'tracked', title: 'By state', View: JobsByState },
];

const FIGURES: Readonly<Record<string, Figure>> = {
  Waiting: 'waiting',
  Running: 'running',
  Retrying: 'retrying',
  'Oldest job': 'oldestAgeMs',
  'Completed/min': 'completedPerMinute',
  'Failed/min': 'failedPerMinute',
};

export function QueuePage() {
  const { job, ...query } = route.value.query;
  // Links to a search of the dead letters used to have no tab.
  const [, given = '', tabName = (query.q ?? query.from) && 'dead'] = route.value.path;
  const name = queueNamed(given);
  const feed = useMemo(() => new Feed(() => describe(name), 2_000), [name]);
  useFeeds(feed);
  const access = useQueueAccess(name);
  // BullMQ's failed jobs used to have a tab of their own.
  const tab = TABS.find((each) => each.name === (tabName === 'failed' ? 'dead' : tabName)) ?? TABS[0];
  const queue = feed.value.value;
  const props = queue && access && { ...access, queue, changed: () => feed.refresh() };
  return (
    <>
      <header class="page-head">
        <a class="up" href={linkTo(['queues'])} aria-label="All queues">
          <Icon name="back" />
        </a>
        <h1>{displayQueueName(name)}</h1>
        {queue?.paused && <span class="tag warning">paused</span>}
        {queue && figureOf(queue, 'workers') === 0 && (
          <span class={`tag ${queue.waiting > 0 ? 'warning' : ''}`}>no workers</span>
        )}
        {queue && queue.workers > 0 && (
          <a href={linkTo(['groups', name])}>{counted(queue.workers, 'worker')}</a>
        )}
        {props && <FindJob />}
        {props?.mayWrite() && <QueueActions {...props} />}
      </header>
      {feed.error.value && <Failure error={feed.error.value} />}
      {!queue && !feed.error.value && <p class="waiting">Loading…</p>}
      {props && (
        <>
          <Problems queues={[props.queue]} />
          <dl class="panel figures job-counts">
            {Object.entries(FIGURES).map(([title, field]) => (
              <div key={title}>
                <dt>{title}</dt>
                <dd>{figureText(props.queue, field)}</dd>
              </div>
            ))}
          </dl>
          <Tabs
            label="Lists of jobs"
            tabs={TABS.map((each) => ({ name: each.name, title: titleOf(each, props.queue) }))}
            chosen={tab.name}
            linkOf={(each) => linkTo(queuePath(name, each))}
          />
          {tab === TABS[0] && <LargestKeys queue={name} />}
          <tab.View key={name} {...props} />
          {job && <JobDialog key={job} {...props} id={job} close={() => go(route.value.path, query)} />}
        </>
      )}
    </>
  );
}

async function describe(name: string): Promise<QueueDescription> {
  checkQueueName(name);
  return admin().describeQueue(name);
}

const titleOf = ({ title, figure }: Tab, queue: QueueDescription): string =>
  figure && figureOf(queue, figure) !== 0 ? `${title} (${figureText(queue, figure)})` : title;

function FindJob() {
  const [id, setId] = useState('');
  const find = (event: Event) => {
    event.preventDefault();
    go(route.value.path, { ...route.value.query, job: id });
  };
  return (
    <form class="actions end find-job" onSubmit={find}>
      <input
        aria-label="Job id"
        placeholder="Job id"
        value={id}
        onInput={({ currentTarget }) => setId(currentTarget.value)}
      />
      <button type="submit" disabled={id === ''}>
        Find
      </button>
    </form>
  );
}
