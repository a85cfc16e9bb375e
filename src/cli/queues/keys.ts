import { LISTED_KEYS_MAX } from '../../queues/protocol/messages/list-share-keys.ts';
import { printJson } from '../../values/json.ts';
import { command } from '../command.ts';
import { int } from '../options.ts';
import { table } from '../output.ts';
import { bytesAsJson } from '../record-json.ts';
import { yellow } from '../style.ts';
import { show, type WatchOptions, watchOptions } from '../watch.ts';
import { type QueueArguments, queueArgument, timeText, valueText, withQueue } from './shared.ts';

const INEXACT =
  'The counts are approximate: they lack jobs that are not indexed yet, or include cancelled ones.';

/** Defines the command `odradek queues keys`. */
export const keysCommand = command(
  'keys <queue>',
  'List the keys with the largest backlogs in a queue with fairness',
  {
    parameters: {
      queue: queueArgument,
      ...watchOptions,
      limit: int('Maximum number of keys to list (default: 20)', 1, LISTED_KEYS_MAX),
    },
    examples: { 'Find the five tenants with the most jobs': '$0 queues keys reports --limit 5' },
    run: list,
  },
);

function list(
  options: QueueArguments & WatchOptions & { readonly limit: number | undefined },
): Promise<void> {
  return withQueue(options, ({ admin }) =>
    show(options, async () => {
      const { keys, isExact } = await admin.listQueueKeys(options.queue, { limit: options.limit });
      const text = table(
        ['key', 'waiting', 'running', 'retrying', 'limited until'],
        keys.map(({ key, waiting, running, retrying, limitedUntilMs }) => [
          valueText(key) ?? '(no key)',
          waiting,
          running,
          retrying,
          limitedUntilMs && timeText(limitedUntilMs),
        ]),
      );
      return {
        json: {
          keys: keys.map((each) => ({ ...each, key: JSON.parse(printJson(bytesAsJson(each.key))) })),
          isExact,
        },
        text: isExact ? text : `${text}\n${yellow(INEXACT)}`,
      };
    }),
  );
}
