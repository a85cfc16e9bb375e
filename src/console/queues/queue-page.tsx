import { useMemo } from 'preact/hooks';
import type { QueueDescription } from '../../client/index.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { allows } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { counted, shortCount } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { DeadLetters } from './dead-letters.tsx';
import { JobDialog } from './job-dialog.tsx';
import { Jobs } from './jobs.tsx';
import { QueueActions } from './queue-actions.tsx';
import { ageOf, Problems } from './queues-page.tsx';

export function QueuePage() {
  const [, name = ''] = route.value.path;
  const feed = useMemo(() => new Feed(() => admin().describeQueue(name), 2_000), [name]);
  const topic = useMemo(
    () => new Feed(() => admin().describeTopics([name], { includeAuthorizedOperations: true }), 30_000),
    [name],
  );
  useFeeds(feed, topic);
  const mayChange = allows(topic.value.value?.[0], 'write');
  const { job, ...query } = route.value.query;
  const queue = feed.value.value;
  return (
    <>
      <header class="page-head">
        <a class="up" href={linkTo(['queues'])} aria-label="All queues">
          <Icon name="back" />
        </a>
        <h1>{name}</h1>
        {queue?.paused && <span class="tag warning">paused</span>}
        {queue?.workers === 0 && <span class={`tag ${queue.waiting > 0 ? 'warning' : ''}`}>no workers</span>}
        {queue && queue.workers > 0 && (
          <a href={linkTo(['groups', name])}>{counted(queue.workers, 'worker')}</a>
        )}
        {queue && queue.schedules > 0 && <span class="facts">{counted(queue.schedules, 'schedule')}</span>}
        {queue && mayChange && <QueueActions queue={queue} changed={() => feed.refresh()} />}
      </header>
      {feed.error.value && <Failure error={feed.error.value} />}
      {!queue && !feed.error.value && <p class="waiting">Loading…</p>}
      {queue && (
        <>
          <Problems queues={[queue]} />
          <Counts queue={queue} />
          <Jobs queue={name} />
          <DeadLetters key={name} queue={queue} changed={() => feed.refresh()} />
        </>
      )}
      {job && (
        <JobDialog
          key={job}
          queue={name}
          id={job}
          mayCancel={mayChange}
          close={() => go(['queues', name], query)}
        />
      )}
    </>
  );
}

function Counts({ queue }: { readonly queue: QueueDescription }) {
  const figures = {
    Waiting: shortCount(queue.waiting),
    Running: shortCount(queue.running),
    Retrying: shortCount(queue.retrying),
    Delayed: shortCount(queue.delayed),
    Dead: shortCount(queue.dead),
    'Oldest job': ageOf(queue),
  };
  return (
    <dl class="panel figures job-counts">
      {Object.entries(figures).map(([title, figure]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd>{figure}</dd>
        </div>
      ))}
    </dl>
  );
}
