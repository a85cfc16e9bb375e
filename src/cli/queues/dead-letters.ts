import type {
  Admin,
  DeadLetterFilter,
  ListDeadLettersOptions,
  RemovedDeadLetters,
} from '../../client/node.ts';
import { printableJson } from '../../core/platform/text/printable.ts';
import { command } from '../command.ts';
import { interruption } from '../interrupt.ts';
import { flag, parsed, repeated } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import {
  durationOption,
  excerpt,
  jobJson,
  LIMIT,
  LIMIT_MAX,
  limitOption,
  noteClaimable,
  type QueueArguments,
  queueArgument,
  timeText,
  valueText,
  withQueue,
} from './shared.ts';

const CLEAR_LINE = '\r\x1b[K';

type Action = 'redrive' | 'purge';

interface FilterArguments extends QueueArguments {
  readonly position: string[] | undefined;
  readonly id: string[] | undefined;
  readonly error: string | undefined;
  readonly olderThan: number | undefined;
}

const filterOptions = {
  queue: queueArgument,
  position: {
    ...repeated('Select the dead letter at this position, such as 0:17; may be repeated'),
    coerce: (texts: string[], name: string) => texts.map((text) => position(text, name)),
  },
  id: repeated('Select this job id; may be repeated'),
  error: parsed('Select the dead letters whose error contains this text', (text) => {
    if (text === '') throw new UsageError('--error must not be empty');
    return text;
  }),
  'older-than': durationOption('Select the dead letters of at least this age'),
};

const selectionOptions = {
  ...filterOptions,
  all: flag('Select all dead letters'),
  'dry-run': flag('Count the selection without changing anything'),
};

/** Defines the commands `odradek queues dead-letters|redrive|purge`. */
export const deadLetterCommands = [
  command('dead-letters <queue>', 'List dead letters with their errors, oldest first', {
    parameters: {
      ...filterOptions,
      limit: limitOption,
      from: parsed('Start at this position', position),
    },
    examples: {
      'Show the full error and payload of a job': '$0 queues dead-letters emails --id welcome-ada --json',
    },
    run: list,
  }),
  command('redrive <queue>', 'Move dead letters back into their queue', {
    parameters: selectionOptions,
    examples: {
      'Retry the jobs that failed with one error': '$0 queues redrive emails --error ETIMEDOUT',
      'Retry two jobs': '$0 queues redrive emails --position 0:17 --position 0:21',
    },
    run: (options) => remove('redrive', options),
  }),
  command('purge <queue>', 'Permanently discard dead letters', {
    parameters: selectionOptions,
    examples: {
      'Discard all dead letters (there is no confirmation prompt)': '$0 queues purge emails --all',
    },
    run: (options) => remove('purge', options),
  }),
];

function position(text: string, name: string): string {
  if (/^(\d+:\d+$|job:\d+:.|more:)/.test(text)) return text;
  throw new UsageError(`${name} must be partition:offset, such as 0:17, not "${text}"`);
}

const filterOf = ({ position: positions, id: ids, error, olderThan }: FilterArguments): DeadLetterFilter => ({
  positions,
  ids,
  errorIncludes: error,
  olderThanMs: olderThan,
});

async function* pages(admin: Admin, queue: string, options: ListDeadLettersOptions) {
  let { from } = options;
  do {
    const page = await admin.listDeadLetters(queue, { ...options, from });
    yield page;
    from = page.next;
  } while (from !== undefined);
}

function list(
  options: FilterArguments & { readonly limit: number | undefined; readonly from: string | undefined },
): Promise<void> {
  const { queue, from, limit = LIMIT } = options;
  return withQueue(options, async ({ admin }) => {
    for await (const { letters, next } of pages(admin, queue, { ...filterOf(options), limit, from })) {
      if (letters.length === 0 && next !== undefined) continue;
      if (options.json)
        return say(
          printableJson(
            `{"letters":[${letters.map(jobJson).join(',')}],"next":${JSON.stringify(next ?? null)}}`,
          ),
        );
      const rows = letters.map((of) => [
        of.position,
        excerpt(of.id),
        timeText(of.failedAtMs),
        of.attempts,
        excerpt(of.error),
        valueText(of.value),
      ]);
      say(table(['position', 'id', 'failed', 'attempts', 'error', 'value'], rows));
      if (next !== undefined) note(`there are more dead letters; continue with --from ${next}`);
      else await noteClaimable(admin, queue, ['failed']);
      return;
    }
  });
}

const counted = (count: number) => `${count} dead letter${count === 1 ? '' : 's'}`;

async function remove(
  action: Action,
  options: FilterArguments & { readonly all: boolean; readonly dryRun: boolean },
): Promise<void> {
  const { queue, all, dryRun } = options;
  const filter = filterOf(options);
  if (all === Object.values(filter).some((value) => value !== undefined))
    throw new UsageError(
      'specify either --all or a selection with --position, --id, --error or --older-than',
    );
  await withQueue(options, async ({ admin }) => {
    const result = await (dryRun
      ? preview(admin, action, queue, filter)
      : execute(admin, action, queue, all ? 'all' : filter));
    if (options.json) sayJson({ name: queue, dryRun, ...result });
    else if (dryRun) say(`Would ${action} ${counted(result.count)}. Nothing was changed: --dry-run.`);
    else say(`${action === 'redrive' ? 'Redrove' : 'Purged'} ${counted(result.count)}.`);
    if (!filter.positions) await noteClaimable(admin, queue, ['failed']);
    if (result.skipped > 0)
      note(
        `skipped ${counted(result.skipped)} without a payload, or larger than max.message.bytes of the queue`,
      );
  });
}

async function preview(
  admin: Admin,
  action: Action,
  queue: string,
  filter: DeadLetterFilter,
): Promise<RemovedDeadLetters> {
  const result = { count: 0, skipped: 0 };
  for await (const { letters } of pages(admin, queue, { ...filter, limit: LIMIT_MAX }))
    for (const { hasPayload } of letters) result[hasPayload || action === 'purge' ? 'count' : 'skipped']++;
  return result;
}

async function execute(
  admin: Admin,
  action: Action,
  queue: string,
  selection: 'all' | DeadLetterFilter,
): Promise<RemovedDeadLetters> {
  // Ctrl-C lets the current transaction finish, because an open one would hold back the queue until its timeout.
  const interruptible = admin.with({ signal: interruption() });
  let done = 0;
  const onProgress = (count: number) => {
    done = count;
    if (process.stderr.isTTY) process.stderr.write(`${CLEAR_LINE}${counted(count)}`);
  };
  try {
    return await interruptible[`${action}DeadLetters`](queue, selection, { onProgress }).finally(() => {
      if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
    });
  } catch (error) {
    if (done > 0) note(`the ${action} stopped after ${counted(done)}; repeat the command to continue`);
    throw error;
  }
}
