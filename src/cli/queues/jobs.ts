import type { FoundJob, JobRecord, ListedJobState } from '../../client/node.ts';
import { stringifyExact } from '../../core/client/exact-json.ts';
import { printable, printableJson, printableLines } from '../../core/platform/text/printable.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { lastStackOf, nameOf, withoutLog } from '../../queues/client/tracking/job-details.ts';
import { printJson } from '../../values/json.ts';
import { command } from '../command.ts';
import { flag, required } from '../options.ts';
import { type Cell, note, say, sayJson, table } from '../output.ts';
import { bytesAsJson, utf8Text } from '../record-json.ts';
import {
  ageText,
  asBytes,
  jobJson,
  LIMIT,
  limitOption,
  noteClaimable,
  type QueueArguments,
  queueArgument,
  rawQueue,
  recordJson,
  timeText,
  valueText,
  withQueue,
} from './shared.ts';

const STATES = ['waiting', 'running', 'retrying'] as const;
const NAME_WIDTH = 10;

const jobArguments = { queue: queueArgument, id: required('Id of the job') };

/** Defines the commands `odradek queues jobs|job|promote|retry|pause|resume|drain`. */
export const jobCommands = [
  command('jobs <queue>', 'List waiting, running and retrying jobs', {
    parameters: {
      queue: queueArgument,
      state: { choices: STATES, describe: 'List only the jobs in this state' },
      limit: limitOption,
      from: { type: 'string', nargs: 1, describe: 'Start at this position' },
    },
    examples: { 'Show what the workers are doing': '$0 queues jobs emails --state running' },
    run: list,
  }),
  command('job <queue> <id>', 'Show one job with its state, value, options, progress, result or error', {
    parameters: jobArguments,
    examples: { 'Find out what became of a job': '$0 queues job emails welcome-ada' },
    run: show,
  }),
  command('promote <queue> <id>', 'Move a delayed job into its queue now', {
    parameters: jobArguments,
    examples: { 'End a delay or a long backoff': '$0 queues promote emails welcome-ada' },
    run: (options) => advance('promote', options),
  }),
  command('retry <queue> <id>', 'Run a dead letter or a finished tracked job again', {
    parameters: jobArguments,
    examples: { 'Start again with the first attempt': '$0 queues retry emails welcome-ada' },
    run: (options) => advance('retry', options),
  }),
  command('pause <queue>', 'Stop all workers from starting jobs', {
    parameters: { queue: queueArgument },
    examples: { 'Let running jobs finish, and start no others': '$0 queues pause emails' },
    run: (options) => setPaused(options, true),
  }),
  command('resume <queue>', 'Let the workers of a paused queue start jobs again', {
    parameters: { queue: queueArgument },
    examples: { 'End a pause': '$0 queues resume emails' },
    run: (options) => setPaused(options, false),
  }),
  command('drain <queue>', 'Permanently discard the jobs that wait for a worker or a retry', {
    parameters: { queue: queueArgument, delayed: flag('Also discard delayed jobs') },
    examples: { 'Discard the backlog (there is no confirmation prompt)': '$0 queues drain emails' },
    run: drain,
  }),
];

interface ListArguments extends QueueArguments {
  readonly state: ListedJobState['state'] | undefined;
  readonly limit: number | undefined;
  readonly from: string | undefined;
}

function list(options: ListArguments): Promise<void> {
  const { queue, state, limit = LIMIT, from } = options;
  return withQueue(options, async ({ admin }) => {
    const { jobs, next } = await admin.listJobs(queue, { state, limit, from });
    if (options.json) say(printableJson(`[${jobs.map(jobJson).join(',')}]`));
    else
      say(
        table(
          ['id', 'state', 'attempts', 'entered', 'running', 'retry', 'key', 'value'],
          jobs.map((job) => [
            job.id,
            job.state,
            job.attempts,
            timeText(job.timestamp),
            ageText(job.runningMs),
            optionalTime(job.retryAtMs),
            valueText(job.key),
            valueText(job.value),
          ]),
        ),
      );
    if (next !== undefined) note(`more jobs follow (--from ${next})`);
    else if (!options.json) await noteClaimable(admin, queue, state ? [state] : STATES);
  });
}

function show(options: QueueArguments & { readonly id: string }): Promise<void> {
  const { queue, id } = options;
  return withQueue(options, async ({ client, admin }) => {
    const found = await admin.findJob(queue, id);
    if (found === undefined)
      throw new Error(
        `queue ${displayQueueName(queue)} has no job "${id}"; a completed job is found only if it was tracked, and until its status expires`,
      );
    const tracked = found.status && (await rawQueue(client, queue).getJob(id));
    const log = found.status ? await rawQueue(client, queue).getJobLogs(id).catch(withoutLog) : [];
    say(options.json ? printableJson(foundJson(found, tracked, log)) : foundText(found, tracked, log));
  });
}

function foundJson(
  { job, delayedJob, deadLetter, ...others }: FoundJob,
  tracked: JobRecord | undefined,
  log: readonly string[],
): string {
  const records = [
    job && `,"job":${jobJson(job)}`,
    delayedJob &&
      `,"delayedJob":{"key":${printJson(bytesAsJson(delayedJob.key))},"value":${printJson(bytesAsJson(delayedJob.value))}}`,
    deadLetter && `,"deadLetter":${jobJson(deadLetter)}`,
    tracked && `,"record":${recordJson(tracked)}`,
    log.length > 0 ? `,"log":${JSON.stringify(log)}` : '',
  ];
  return `${stringifyExact(others).slice(0, -1)}${records.join('')}}`;
}

function foundText(
  { id, state, status, job, delayedUntil, delayedJob, deadLetter }: FoundJob,
  tracked: JobRecord | undefined,
  log: readonly string[],
): string {
  const record = job ?? deadLetter;
  const content = record ?? delayedJob;
  const whole = (bytes: Uint8Array | null | undefined) =>
    bytes && (utf8Text(bytes) ?? `(${bytes.length} bytes)`);
  const json = (value: unknown) => (value === undefined ? undefined : stringifyExact(value));
  const facts: Record<string, Cell> = {
    id,
    name: nameOf(tracked ?? status, record?.headers),
    state,
    attempts: status?.attempts ?? record?.attempts,
    added: optionalTime(status?.addedAt ?? job?.timestamp),
    due: optionalTime(delayedUntil ?? job?.retryAtMs),
    started: optionalTime(status?.startedAt),
    finished: optionalTime(status?.finishedAt ?? deadLetter?.failedAtMs),
    running: ageText(job?.runningMs ?? null),
    worker: job?.worker,
    parent: status?.parent,
    children: status?.children,
    options: json(tracked?.options),
    key: tracked?.key ?? whole(content?.key),
    value: whole(asBytes(tracked?.value) ?? content?.value),
    progress: json(status?.progress),
    result: whole(asBytes((tracked ?? status)?.result)),
  };
  const lines = Object.entries(facts).flatMap(([name, fact]) =>
    fact === undefined || fact === null ? [] : `${name.padEnd(NAME_WIDTH)}${printable(String(fact))}`,
  );
  for (const [name, text] of Object.entries({
    error: deadLetter?.error ?? status?.error,
    stack: deadLetter?.stack ?? lastStackOf(tracked?.headers),
    log: log.join('\n'),
  }))
    if (text)
      lines.push(
        name.padEnd(NAME_WIDTH) + printableLines(text).replaceAll('\n', '\n'.padEnd(1 + NAME_WIDTH)),
      );
  return lines.join('\n');
}

const optionalTime = (ms: number | null | undefined): string | null =>
  typeof ms === 'number' ? timeText(ms) : null;

const ADVANCES = {
  promote: { done: 'Promoted', refusal: 'is unknown or not delayed' },
  retry: { done: 'Retried', refusal: 'is neither a dead letter nor a finished tracked job' },
};

function advance(
  action: keyof typeof ADVANCES,
  options: QueueArguments & { readonly id: string },
): Promise<void> {
  const { queue: name, id } = options;
  const { done, refusal } = ADVANCES[action];
  return withQueue(options, async ({ client }) => {
    if (!(await rawQueue(client, name)[action](id)))
      throw new Error(`the job "${id}" of queue ${displayQueueName(name)} ${refusal}`);
    if (options.json) sayJson({ name, id, [done.toLowerCase()]: true });
    else say(`${done} job ${printable(id)}.`);
  });
}

function setPaused(options: QueueArguments, paused: boolean): Promise<void> {
  const { queue: name } = options;
  return withQueue(options, async ({ admin }) => {
    await admin.setQueuePaused(name, paused);
    if (options.json) sayJson({ name, paused });
    else
      say(
        paused
          ? `Paused queue ${displayQueueName(name)}. Running jobs continue.`
          : `Resumed queue ${displayQueueName(name)}.`,
      );
  });
}

function drain(options: QueueArguments & { readonly delayed: boolean }): Promise<void> {
  const { queue: name, delayed } = options;
  return withQueue(options, async ({ admin }) => {
    const { count } = await admin.drainQueue(name, { delayed });
    if (options.json) sayJson({ name, count });
    else say(`Discarded ${count} ${count === 1 ? 'job' : 'jobs'} of queue ${displayQueueName(name)}.`);
  });
}
