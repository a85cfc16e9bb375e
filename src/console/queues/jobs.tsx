import { useMemo, useState } from 'preact/hooks';
import type { ListedJob } from '../../client/index.ts';
import { printable } from '../../platform/text/printable.ts';
import { Feed, useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { count, duration, time } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { type Column, Table } from '../ui/table.tsx';

const STATES = ['waiting', 'running', 'retrying'] as const;
const PAGE_JOBS = 10;
const POLL_INTERVAL_MS = 3_000;
const EXCERPT_BYTES = 300;

/** Shows one page of a queue's unfinished jobs, and finds a job by its id. */
export function Jobs({ queue }: { readonly queue: string }) {
  const { query } = route.value;
  const { jobsFrom: from } = query;
  const state = STATES.find((each) => each === query.state);
  const feed = useMemo(
    () => new Feed(() => admin().listJobs(queue, { state, from, limit: PAGE_JOBS }), POLL_INTERVAL_MS),
    [queue, state, from],
  );
  useFeeds(feed);
  const [id, setId] = useState('');
  const page = feed.value.value;
  const path = ['queues', queue];
  const find = (event: Event) => {
    event.preventDefault();
    go(path, { ...query, job: id });
  };
  return (
    <section class="panel jobs">
      <div class="panel-head">
        <h2>Jobs</h2>
        <select
          aria-label="State"
          value={state ?? ''}
          onChange={({ currentTarget }) =>
            go(path, { ...query, state: currentTarget.value, jobsFrom: undefined })
          }
        >
          <option value="">All states</option>
          {STATES.map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
        <form class="actions end" onSubmit={find}>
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
      </div>
      {feed.error.value && <Failure error={feed.error.value} />}
      {!page && !feed.error.value && <p class="waiting">Loading…</p>}
      {page && (
        <Table
          label="Jobs"
          columns={COLUMNS}
          rows={page.jobs}
          keyOf={({ topic, partition, offset }) => `${topic} ${partition} ${offset}`}
          linkOf={(job) => linkTo(path, { ...query, job: job.id })}
        >
          <p>
            There are no {state ?? 'unfinished'} jobs{from && ' on this page'}.
          </p>
        </Table>
      )}
      {(from ?? page?.next) && (
        <nav class="actions more" aria-label="Pages of jobs">
          {from && (
            <a class="button" href={linkTo(path, { ...query, jobsFrom: undefined })}>
              First page
            </a>
          )}
          {page?.next && (
            <a class="button" href={linkTo(path, { ...query, jobsFrom: page.next })}>
              Next page
            </a>
          )}
        </nav>
      )}
    </section>
  );
}

function stateOf({ state, runningMs, retryAtMs }: ListedJob): string {
  if (runningMs !== null) return `running for ${duration(runningMs)}`;
  return retryAtMs === null ? state : `retrying in ${duration(Math.max(0, retryAtMs - Date.now()))}`;
}

const COLUMNS: readonly Column<ListedJob>[] = [
  { title: 'Job', width: 2, cell: ({ id }) => printable(id) },
  { title: 'State', width: 1.5, narrowWidth: 2, cell: stateOf },
  { title: 'Attempts', isNumber: true, isExtra: true, width: 0.9, cell: ({ attempts }) => count(attempts) },
  { title: 'Entered', isExtra: true, width: 2.4, cell: ({ timestamp }) => time(timestamp) },
  {
    title: 'Value',
    width: 3,
    isExtra: true,
    cell: ({ value }) => (
      <code>{value ? printable(new TextDecoder().decode(value.subarray(0, EXCERPT_BYTES))) : 'null'}</code>
    ),
  },
];
