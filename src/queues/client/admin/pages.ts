/** Joins and walks the paged lists in which the two engines of a queue keep its jobs. */

/** Marks a position in the second of two joined lists. */
const SECOND_LIST = 'more:';
/** The number of pages that `filled` reads for one page of its own. */
const READS_MAX = 10;
export const NO_JOBS: Page<never> = { jobs: [], next: undefined };

export interface Page<Job> {
  readonly jobs: readonly Job[];
  readonly next: string | undefined;
}

/** Reads at most `limit` jobs. `from` is the `next` of the previous page. */
export type Pages<Job> = (limit: number, from?: string) => Promise<Page<Job>>;

/** The positions in the first list keep their form. To join more lists, nest them in the second. */
export const joined =
  <Job>(first: Pages<Job>, second: Pages<Job>): Pages<Job> =>
  async (limit, from) => {
    const isSecond = typeof from === 'string' && from.startsWith(SECOND_LIST);
    const head = isSecond ? NO_JOBS : await first(limit, from);
    if (head.next !== undefined) return head;
    const room = limit - head.jobs.length;
    const { jobs, next } = await second(room || 1, (isSecond && from.slice(SECOND_LIST.length)) || undefined);
    if (room === 0) return jobs.length === 0 && next === undefined ? head : { ...head, next: SECOND_LIST };
    return { jobs: [...head.jobs, ...jobs], next: next === undefined ? next : SECOND_LIST + next };
  };

export const mapped =
  <From, To>(pages: Pages<From>, convert: (job: From) => To | Promise<To>): Pages<To> =>
  async (limit, from) => {
    const { jobs, next } = await pages(limit, from);
    return { jobs: await Promise.all(jobs.map(convert)), next };
  };

/** Skips a bounded number of the pages that a filter has emptied. */
export const filled =
  <Job>(pages: Pages<Job>): Pages<Job> =>
  async (limit, from) => {
    let page = await pages(limit, from);
    for (let reads = 1; reads < READS_MAX && page.jobs.length === 0 && page.next !== undefined; reads++)
      page = await pages(limit, page.next);
    return page;
  };

/** Yields a list page by page. `countMax` lets a caller terminate although producers keep adding jobs. */
export async function* batchesOf<Job>(
  pages: Pages<Job>,
  countMax = Number.POSITIVE_INFINITY,
  limit = 1_000,
): AsyncGenerator<readonly Job[]> {
  let from: string | undefined;
  for (let left = countMax; left > 0;) {
    const { jobs, next } = await pages(limit, from);
    if (jobs.length > 0) yield jobs.slice(0, left);
    if (next === undefined) return;
    left -= jobs.length;
    from = next;
  }
}

/** Yields slices of at most `room()` jobs, so that further jobs replace those that a removal had to leave. */
export function* inSlices<Job>(jobs: readonly Job[], room = () => jobs.length): Generator<Job[]> {
  for (let at = 0; at < jobs.length && room() > 0;) {
    const slice = jobs.slice(at, at + Math.ceil(room()));
    at += slice.length;
    yield slice;
  }
}
