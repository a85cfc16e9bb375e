/** Lets a command line name the queues of BullMQ, whose mapped names can look like options: `{mail}` is `--7Bmail--7D`. */

import { shellWord } from '../core/platform/text/shell-word.ts';
import { displayQueueName } from '../queues/client/bullmq/bullmq-names.ts';

/** Matches a name that starts with an escape or is in base64url. No option does. */
const MAPPED = /^--([0-9A-F]{2}|x[\w-]{40})[\w.-]*$/;
/** No argument of a process can contain this character. */
const MASK = '\0';

/** Returns a queue's name for a command that the user can paste. */
export const queueWord = (queue: string): string => shellWord(displayQueueName(queue));

/** Hides mapped names from yargs, which fills no positional argument with them, even after `--`. */
export const maskNames = (args: readonly string[]): string[] =>
  args
    .filter((arg, at) => arg !== '--' || !MAPPED.test(args[at + 1] ?? ''))
    .map((arg) => (MAPPED.test(arg) ? MASK + arg : arg));

/** The middleware that undoes `maskNames`. */
export function unmaskNames(parsed: Record<string, unknown>): void {
  const isMasked = (value: unknown): value is string => typeof value === 'string' && value.startsWith(MASK);
  for (const [name, value] of Object.entries(parsed)) {
    if (isMasked(value)) parsed[name] = value.slice(1);
    // yargs takes the positional arguments from `_` later.
    else if (name !== '_' && Array.isArray(value))
      parsed[name] = value.map((each) => (isMasked(each) ? each.slice(1) : each));
  }
}
