import type { DelayedJob, JobSchedule } from '../../client/node.ts';
import { printable, printableJson } from '../../core/platform/text/printable.ts';
import { command } from '../command.ts';
import { flag, required } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { queueWord } from '../queue-names.ts';
import {
  jobJson,
  LIMIT,
  limitOption,
  noteClaimable,
  type QueueArguments,
  queueArgument,
  rawQueue,
  timeText,
  valueText,
  withQueue,
} from './shared.ts';

type Entry = DelayedJob<Uint8Array> & Partial<JobSchedule<Uint8Array>>;

/** Defines the commands `odradek queues delayed|cancel`. */
export const delayCommands = [
  command('delayed <queue>', 'List the delayed jobs or schedules that are due next', {
    parameters: {
      queue: queueArgument,
      schedules: flag('List schedules instead of jobs'),
      limit: limitOption,
    },
    examples: { 'Show the next tick of each schedule': '$0 queues delayed emails --schedules' },
    run: list,
  }),
  command('cancel <queue> <id>', 'Cancel an unfinished job or remove a schedule', {
    parameters: {
      queue: queueArgument,
      id: required('Id of the job or schedule'),
      schedule: flag('Remove the schedule with this id'),
    },
    examples: { 'Cancel a job': '$0 queues cancel emails welcome-ada' },
    run: cancel,
  }),
];

function list(
  options: QueueArguments & { readonly schedules: boolean; readonly limit: number | undefined },
): Promise<void> {
  const { schedules, limit = LIMIT } = options;
  return withQueue(options, async ({ client, admin }) => {
    const queue = rawQueue(client, options.queue);
    const entries: Entry[] = [];
    for await (const entry of schedules ? queue.schedules() : queue.delayed())
      if (entries.push(entry) > limit) break;
    const hasMore = entries.splice(limit).length > 0;
    if (options.json) say(printableJson(`[${entries.map(entryJson).join(',')}]`));
    else
      say(
        table(
          ['id', 'due', ...(schedules ? ['cron', 'time zone', 'every', 'skips'] : []), 'priority', 'value'],
          entries.map((of) => [
            of.id,
            timeText(of.at),
            ...(schedules ? scheduleCells(of) : []),
            of.priority,
            valueText(of.value ?? null),
          ]),
        ),
      );
    if (hasMore) note(`only the first ${limit} are shown (--limit)`);
    if (!schedules && !options.json) await noteClaimable(admin, options.queue, ['delayed']);
  });
}

const scheduleCells = ({ cron, timeZone, everyMs, skipIfUnfinished }: Entry) => [
  ...(everyMs ? [null, null, `${everyMs / 1000} s`] : [cron, timeZone, null]),
  skipIfUnfinished ? 'yes' : 'no',
];

const entryJson = (entry: Entry): string =>
  jobJson({ ...entry, key: entry.key === null ? null : Buffer.from(entry.key), value: entry.value ?? null });

function cancel(
  options: QueueArguments & { readonly id: string; readonly schedule: boolean },
): Promise<void> {
  const { id, schedule } = options;
  const kind = schedule ? 'schedule' : 'job';
  return withQueue(options, async ({ client, admin }) => {
    const queue = client.queue(options.queue);
    if (schedule && !(await queue.unschedule(id)))
      throw new Error(
        `there is no schedule "${id}"; "odradek queues delayed ${queueWord(queue.name)} --schedules" lists them`,
      );
    // A delayed job is cancelled by its key, which spares the search.
    if (!schedule && !(await queue.cancel(id)) && !(await admin.cancelJob(queue.name, id)))
      throw new Error(
        `the job "${id}" is unknown, finished, or running without being tracked; see "odradek queues jobs ${queueWord(queue.name)}"`,
      );
    if (options.json) sayJson({ name: queue.name, id, cancelled: true });
    else say(`Cancelled ${kind} ${printable(id)}.`);
  });
}
