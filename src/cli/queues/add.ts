import type { Argv } from 'yargs';
import type { JobPriority } from '../../client/node.ts';
import { PRIORITIES } from '../../client/queue/names.ts';
import { printable } from '../../platform/text/printable.ts';
import { type CommonOptions, example, integer, keyValues, NUMERIC, oneText, optional } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';
import { durationOption, named, type QueueArguments, rawQueue, withQueue } from './shared.ts';

/** Defines the command `odradek queues add`. */
export function addCommand(queues: Argv<CommonOptions>): Argv<CommonOptions> {
  return queues.command('add <queue> <value>', 'Add a job to an existing queue', withJob, add);
}

const text = (name: string, describe: string) =>
  ({ type: 'string', nargs: 1, coerce: oneText(name), describe }) as const;

const withJob = (command: Argv<CommonOptions>) =>
  named(command)
    .positional('value', { type: 'string', demandOption: true, describe: "The job's data, as JSON" })
    .option('text', { type: 'boolean', default: false, describe: 'Accept a value that is not JSON' })
    .option('job-id', text('--job-id', 'Track the job under this id'))
    .option('key', text('--key', 'Key that selects the partition'))
    .option('header', {
      alias: 'H',
      type: 'string',
      array: true,
      nargs: 1,
      describe: 'Add a header (name=value); may be repeated',
    })
    .option('delay', durationOption('--delay', 'Time until the job enters the queue'))
    .option('priority', {
      type: 'string',
      nargs: 1,
      coerce: optional('--priority', (given) => `${priorityOf(given)}`),
      describe: 'high, normal, low, or a number, of which the lowest runs first (default: normal)',
    })
    .option('attempts', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--attempts', 1),
      describe: "Number of attempts (default: the queue's)",
    })
    .option(
      'backoff',
      durationOption('--backoff', "Fixed time between attempts, instead of the queue's backoff"),
    )
    .example(example(`$0 queues add emails '{"to":"ada@example.org"}' --delay 10m`, 'Add a delayed job'));

function priorityOf(given: string): JobPriority | number {
  const priority = /^\d{1,10}$/.test(given) ? Number(given) : PRIORITIES.find((each) => each === given);
  if (priority !== undefined) return priority;
  throw new UsageError(`--priority must be high, normal, low or an integer of 0 or more, not "${given}"`);
}

interface AddArguments extends QueueArguments {
  readonly value: string;
  readonly text: boolean;
  readonly jobId: string | undefined;
  readonly key: string | undefined;
  readonly header: string[] | undefined;
  readonly delay: number | undefined;
  readonly priority: string | undefined;
  readonly attempts: number | undefined;
  readonly backoff: number | undefined;
}

async function add(options: AddArguments): Promise<void> {
  const { queue: name, value, jobId, key, delay: delayMs, priority, attempts } = options;
  if (!options.text) checkJson(value);
  const headers = keyValues(options.header ?? [], '--header');
  const backoff =
    options.backoff === undefined ? undefined : ({ type: 'fixed', delayMs: options.backoff } as const);
  await withQueue(options, async ({ client }) => {
    // The value is sent as typed, so that long numbers keep their digits.
    const added = await rawQueue(client, name).add(Buffer.from(value), {
      jobId,
      key,
      headers,
      delayMs,
      priority: priority === undefined ? undefined : priorityOf(priority),
      attempts,
      backoff,
    });
    if (options.json) sayJson({ name, ...added });
    else if (added.duplicate) say(`Nothing was added, because job ${printable(added.id)} is not finished.`);
    else say(`Added job ${printable(added.id)}.`);
  });
}

function checkJson(value: string): void {
  try {
    JSON.parse(value);
  } catch {
    throw new UsageError(
      'the value is not valid JSON, which workers expect by default; to add it anyway, pass --text',
    );
  }
}
