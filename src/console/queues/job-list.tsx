/** The parts that all lists of jobs share: polling, paging and the columns for values and times. */

import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import { printable } from '../../core/platform/text/printable.ts';
import { Feed, useFeeds } from '../feed.ts';
import { route } from '../navigation.ts';
import { linkTo } from '../route.ts';
import { duration } from '../text/format.ts';
import { Failure } from '../ui/failure.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { textOf } from './job-details.tsx';

export const PAGE_JOBS = 50;
const POLL_INTERVAL_MS = 3_000;
/** Pages with large values are polled less often, so that they transfer at most 200 kB/s. */
const BYTES_PER_MS = 200;
const EXCERPT_LENGTH = 300;

export interface Listed {
  readonly id: string;
  readonly value?: unknown;
}

interface Page<Job> {
  readonly jobs: readonly Job[];
  readonly next?: string | undefined;
}

interface Props<Job> {
  /** Names the jobs in the plural, such as `delayed jobs`. Another name loads the list again. */
  readonly what: string;
  readonly load: (from: string | undefined) => Promise<Page<Job>>;
  readonly columns: readonly Column<Job>[];
  /** The query parameter that opens the dialog of a row. */
  readonly opens?: 'job' | 'schedule';
  /** Explains an empty list. */
  readonly children?: ComponentChildren;
}

/** Shows one page of jobs, and keeps it up to date. */
export function JobList<Job extends Listed>({ what, load, columns, opens = 'job', children }: Props<Job>) {
  const { path, query } = route.value;
  const { jobsFrom: from } = query;
  const feed = useMemo(() => new Feed(() => load(from), intervalFor), [what, from]);
  useFeeds(feed);
  const page = feed.value.value;
  const rows = page?.jobs ?? [];
  return (
    <>
      {feed.error.value && <Failure error={feed.error.value} />}
      {!page && !feed.error.value && <p class="waiting">Loading…</p>}
      {page && (
        <Table
          label={opens === 'job' ? 'Jobs' : 'Schedules'}
          columns={columns}
          rows={rows}
          // The ids of jobs that are not tracked can repeat.
          keyOf={(job) => `${job.id} ${rows.filter(({ id }) => id === job.id).indexOf(job)}`}
          linkOf={({ id }) => linkTo(path, { ...query, [opens]: id })}
        >
          <p>
            There are no {what}
            {from && ' on this page'}.
          </p>
          {children}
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
    </>
  );
}

const intervalFor = (page: Page<Listed> | undefined): number =>
  Math.max(
    POLL_INTERVAL_MS,
    (page?.jobs ?? []).reduce((sum, { value }) => sum + (value instanceof Uint8Array ? value.length : 0), 0) /
      BYTES_PER_MS,
  );

export const Excerpt = ({ text }: { readonly text: string }) => (
  <code>{printable(text.slice(0, EXCERPT_LENGTH))}</code>
);

export const ID_COLUMN: Column<Listed> = { title: 'Job', width: 2, cell: ({ id }) => printable(id) };

export const VALUE_COLUMN: Column<Listed> = {
  title: 'Value',
  width: 3,
  isExtra: true,
  cell: ({ value }) => <Excerpt text={textOf(value) ?? '–'} />,
};

/** Formats a time relative to now, such as `in 3 min` or `2 s ago`. */
export function relative(ms: number): string {
  const aheadMs = ms - Date.now();
  return aheadMs > 0 ? `in ${duration(aheadMs)}` : `${duration(-aheadMs)} ago`;
}
