import type { JobPriority } from '../../client/node.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { PRIORITIES } from '../../queues/client/names.ts';
import { command } from '../command.ts';
import { flag, int, keyValues, parsed, repeated, required, text } from '../options.ts';
import { say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';
import { durationOption, type QueueArguments, queueArgument, rawQueue, withQueue } from './shared.ts';

/** Defines the command `odradek queues add`. */
export const addCommand = command('add <queue> <value>', 'Add a job to an existing queue', {
  parameters: {
    queue: queueArgument,
    value: required("The job's data, as JSON"),
    text: flag('Accept a value that is not JSON'),
    'job-id': text('Track the job under this id'),
    key: text('Key that selects the partition'),
    header: { ...repeated('Add a header (name=value); may be repeated'), alias: 'H' },
    delay: durationOption('Time until the job enters the queue'),
    priority: parsed(
      'high, normal, low, or a number, of which the lowest runs first (default: normal)',
      (given) => `${priorityOf(given)}`,
    ),
    attempts: int("Number of attempts (default: the queue's)", 1),
    backoff: durationOption("Fixed time between attempts, instead of the queue's backoff"),
  },
  examples: { 'Add a delayed job': `$0 queues add emails '{"to":"ada@example.org"}' --delay 10m` },
  run: add,
});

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
