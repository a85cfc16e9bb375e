import type { Argv } from 'yargs';
import { asError } from '../platform/as-error.ts';
import { nearest } from '../platform/text/nearest.ts';
import { printable, printableLines } from '../platform/text/printable.ts';
import { watchOutput } from './output.ts';

/** The command line, or the configuration that it names, is wrong: exit status 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  /** Tells where to read what would be right; by default, in the command's help. */
  readonly advice: string | undefined;

  constructor(message: string, advice?: string) {
    super(message);
    this.advice = advice;
  }
}

/** Sets up what all commands share: strict options, help, and usage errors told apart from failures. */
export function usage<T>(command: Argv<T>, name: string): Argv<T> {
  return (
    command
      .scriptName(name)
      // An option that takes one value (nargs: 1) takes the next word, also one that begins with a dash.
      .parserConfiguration({ 'nargs-eats-options': true })
      .strict()
      .recommendCommands()
      .help()
      .alias('h', 'help')
      .version(false)
      .wrap(110)
      .exitProcess(false)
      .fail((message, error, yargs) => {
        // yargs hands over its own complaints as a message; what a command throws comes as the error alone.
        if (error instanceof UsageError) throw error;
        if (message && !(error && error.name !== 'YError'))
          throw new UsageError(plainer(message, optionsOf(yargs)));
        throw error ?? new UsageError(message);
      })
  );
}

/**
 * The options that the current command describes. yargs passes its usage here, which @types/yargs does not
 * declare.
 */
function optionsOf(yargs: unknown): string[] {
  const { getDescriptions } = yargs as { readonly getDescriptions?: () => Readonly<Record<string, unknown>> };
  return Object.keys(getDescriptions?.() ?? {}).filter((name) => name.length > 1);
}

/** Reports an unknown option, and suggests the one that was probably meant. */
function unknownOption(name: string, known: readonly string[]): string {
  const candidate = nearest(name, known);
  const inCommon = [...name].filter((letter) => candidate?.includes(letter)).length;
  const isLikely =
    candidate !== undefined &&
    Math.abs(name.length - candidate.length) <= 3 &&
    inCommon * 3 >= Math.max(name.length, candidate.length) * 2;
  return `there is no option --${name}${isLikely ? `; did you mean --${candidate}?` : ''}`;
}

function plainer(message: string, options: readonly string[]): string {
  const [, name, given, choices] = /Argument: (.+), Given: (.*), Choices: (.*)/.exec(message) ?? [];
  if (name !== undefined) return `${name} is one of ${choices}, not ${given}`;
  const [, unknown] = /^Unknown arguments?: ([^,]+)/.exec(message) ?? [];
  if (unknown !== undefined && process.argv.some((argument) => argument.startsWith(`--${unknown}`)))
    return unknownOption(unknown, options);
  const [, lacking] = /^Not enough arguments following: (.+)/.exec(message) ?? [];
  if (lacking !== undefined) return `${lacking.length > 1 ? '--' : '-'}${lacking} lacks its value`;
  return message.startsWith('Not enough non-option arguments')
    ? 'the command lacks the name of what it is about (a topic, a group, a node)'
    : message;
}

/**
 * Runs a command and sets the exit status: 0 (done), 1 (failed, with the reason on standard error) or 2
 * (wrong usage). An error may quote a name from the cluster, so it is escaped to one line, unless it is about the
 * user's own input.
 */
export async function run(
  name: string,
  command: () => Promise<unknown>,
  escapeError = printable,
): Promise<void> {
  watchOutput();
  try {
    await command();
  } catch (error) {
    const text = (error instanceof UsageError ? printableLines : escapeError)(asError(error).message);
    process.stderr.write(`${name}: ${text}\n`);
    if (error instanceof UsageError)
      process.stderr.write(`${error.advice ?? `Run "${name} --help" for what it takes.`}\n`);
    process.exitCode = error instanceof UsageError ? 2 : 1;
  }
}
