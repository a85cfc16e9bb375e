import type { JobRecord, JobState } from '../../client/node.ts';
import { stringifyExact } from '../../core/client/exact-json.ts';
import { printableJson } from '../../core/platform/text/printable.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { JOB_STATES } from '../../queues/protocol/messages/list-jobs.ts';
import { command } from '../command.ts';
import { optionalFlag } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import {
  asBytes,
  durationOption,
  excerpt,
  LIMIT,
  limitOption,
  type QueueArguments,
  queueArgument,
  rawQueue,
  recordJson,
  timeText,
  valueText,
  withQueue,
} from './shared.ts';

const CLEANABLE = JOB_STATES.filter((state) => state !== 'running');

/** Defines the commands `odradek queues tracked|clean`. */
export const trackedCommands = [
  command(
    'tracked <queue>',
    'Count the jobs by state, or list those in one state (without --edition: only tracked jobs)',
    {
      parameters: {
        queue: queueArgument,
        state: { choices: JOB_STATES, describe: 'List the jobs in this state' },
        newest: optionalFlag('Start with the job that entered the state last'),
        limit: limitOption,
        from: { type: 'string', nargs: 1, describe: 'Start at this position' },
      },
      examples: { 'Show the latest results': '$0 queues tracked reports --state completed --newest' },
      run: ({ state, ...options }) => (state === undefined ? count(options) : list(state, options)),
    },
  ),
  command('clean <queue>', 'Delete or cancel the jobs in one state (without --edition: only tracked jobs)', {
    parameters: {
      queue: queueArgument,
      state: { choices: CLEANABLE, demandOption: true, describe: 'State of the jobs to remove' },
      'older-than': durationOption('Remove only jobs that have been in the state this long'),
    },
    examples: {
      'Delete old failures with their dead letters (there is no confirmation prompt)':
        '$0 queues clean reports --state failed --older-than 7d',
    },
    run: clean,
  }),
];

interface ListArguments extends QueueArguments {
  readonly newest: boolean | undefined;
  readonly limit: number | undefined;
  readonly from: string | undefined;
}

async function count(options: ListArguments): Promise<void> {
  if ((options.newest ?? options.limit ?? options.from) !== undefined)
    throw new UsageError('--newest, --limit and --from require --state');
  await withQueue(options, async ({ client }) => {
    const counts = await rawQueue(client, options.queue).countJobs();
    if (options.json) sayJson(counts);
    else say(table(['state', 'jobs'], Object.entries(counts)));
  });
}

function list(state: JobState, options: ListArguments): Promise<void> {
  const { limit = LIMIT, from, newest } = options;
  return withQueue(options, async ({ client }) => {
    const queue = rawQueue(client, options.queue);
    const { jobs, next } = await queue.listJobs({ state, limit, from, order: newest ? 'newest' : 'oldest' });
    if (options.json)
      return say(
        printableJson(`{"jobs":[${jobs.map(recordJson).join(',')}],"next":${stringifyExact(next ?? null)}}`),
      );
    const { title, cell } = detailOf(state);
    const rows = jobs.map((job) => [
      excerpt(job.id),
      job.attempts,
      job.options.priority,
      timeText(job.addedAt),
      cell(job),
      valueText(asBytes(job.value)),
    ]);
    say(table(['id', 'attempts', 'priority', 'added', title, 'value'], rows));
    if (next !== undefined) note(`more jobs follow (--from ${next})`);
  });
}

/** Returns the column that matters most in a state. */
function detailOf(state: JobState): {
  readonly title: string;
  cell(job: JobRecord): string | number | null | undefined;
} {
  switch (state) {
    case 'delayed':
      return { title: 'due', cell: ({ dueAt }) => dueAt && timeText(dueAt) };
    case 'waiting-children':
      return { title: 'children', cell: ({ children }) => children };
    case 'waiting':
    case 'running':
      return { title: 'progress', cell: ({ progress }) => valueText(asBytes(progress)) };
    case 'completed':
      return { title: 'result', cell: ({ result }) => valueText(asBytes(result)) };
    default:
      return { title: 'error', cell: ({ error }) => error && excerpt(error) };
  }
}

function clean(
  options: QueueArguments & {
    readonly state: (typeof CLEANABLE)[number];
    readonly olderThan: number | undefined;
  },
): Promise<void> {
  const { queue: name, state, olderThan: olderThanMs } = options;
  return withQueue(options, async ({ client }) => {
    const { count } = await rawQueue(client, name).clean({ state, olderThanMs });
    if (options.json) sayJson({ name, state, count });
    else say(`Removed ${count} ${state} ${count === 1 ? 'job' : 'jobs'} of queue ${displayQueueName(name)}.`);
  });
}
