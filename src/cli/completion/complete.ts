import yargs from 'yargs';
import { printable } from '../../core/platform/text/printable.ts';
import { odradekCommandLine } from '../command-line.ts';
import { DEFAULT_BOOTSTRAP } from '../options.ts';
import { say } from '../output.ts';
import { nameKindAt, namesOf } from './names.ts';

interface Typed {
  /**
   * The non-option words of the command line as parsed by yargs: the program name, commands and positional
   * arguments. The last one may be the word being completed.
   */
  readonly _: readonly (string | number)[];
  readonly bootstrap?: unknown;
}

type Usual = (done: (error: unknown, found: string[] | undefined) => void) => void;

const FILE_COMMANDS: ReadonlySet<string> = new Set(['init', 'dev', 'apply', 'run']);
/** Matches an option and its partly typed value in a single word, such as `--topic=ord`. */
const OPTION_AND_VALUE = /^(--[^=]+)=(.*)$/;

/**
 * Prints the possible completions of the last word, one per line: commands, options, values and names. It
 * never reports an error.
 */
export async function completeWords(args: string[]): Promise<void> {
  const [, option, value] = OPTION_AND_VALUE.exec(args.at(-1) ?? '') ?? [];
  const isOneWord = option !== undefined && value !== undefined;
  const words = isOneWord ? [...args.slice(0, -1), option, value] : args;
  const prefix = isOneWord ? `${option}=` : '';
  for (const found of await completionsOf(words)) say(`${prefix}${found}`);
}

async function completionsOf(args: string[]): Promise<string[]> {
  let found: Promise<string[]> | string[] = [];
  const complete = (current: string, typed: Typed, usual: Usual, done: (found: string[]) => void): void => {
    const words = typed._.slice(1).map(String);
    // yargs leaves option values out of `words`. If the word being completed is not the last of `words`, it
    // belongs to an option, so the positional arguments must not determine the suggestions.
    const positionals = words.at(-1) === current ? words : [];
    // Without a suggestion, the shell completes file names.
    if (positionals.length === 2 && FILE_COMMANDS.has(positionals[0] ?? '') && !current.startsWith('-')) {
      done([]);
      return;
    }
    const kind = current.startsWith('-') ? undefined : nameKindAt(positionals, args.at(-2));
    if (kind === undefined) {
      usual((_, commandsAndOptions) => {
        found = commandsAndOptions ?? [];
        done([]);
      });
      return;
    }
    const bootstrap = String(typed.bootstrap ?? DEFAULT_BOOTSTRAP);
    found = namesOf(kind, bootstrap).then((all) =>
      // Do not suggest names that contain control characters. The shell would print them unescaped to the
      // terminal, and an escaped name would no longer match the topic or group.
      all.filter((name) => name.startsWith(current) && printable(name) === name).map(escaped),
    );
    done([]);
  };
  try {
    await odradekCommandLine(yargs(args)).completion('yargs-completion', false, complete).parseAsync();
  } catch {
    // Ignore the error. yargs rejects the partly typed command line, but only after it has produced the
    // completions.
  }
  return found;
}

/** Escapes colons for zsh, where a colon begins a description. The name of a group may contain one. */
const escaped = (name: string): string =>
  process.env.SHELL?.includes('zsh') ? name.replaceAll(/[\\:]/g, '\\$&') : name;
