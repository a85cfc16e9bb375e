import type { Argv } from 'yargs';
import { asError } from '../core/platform/as-error.ts';
import { registerTwin } from '../core/platform/process/twin-classes.ts';
import { nearest } from '../core/platform/text/nearest.ts';
import { mayHoldPassword, withoutPasswords } from '../core/platform/text/passwords.ts';
import { printable, printableLines } from '../core/platform/text/printable.ts';
import { watchOutput } from './output.ts';

/** An invalid command line or configuration. The process exits with status 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  /** A hint printed after the message. The default hint points to `--help`. */
  readonly advice: string | undefined;

  constructor(message: string, advice?: string) {
    super(message);
    this.advice = advice;
  }
}
registerTwin('UsageError', UsageError);

/** A failure whose message keeps its line breaks, such as a list of problems. */
export class MultilineError extends Error {}
registerTwin('MultilineError', MultilineError);

/** Applies the settings shared by all commands: strict parsing, help and usage errors. */
export function usage<T>(command: Argv<T>, name: string): Argv<T> {
  return (
    command
      .scriptName(name)
      // Otherwise yargs translates its part of the help and of the errors, which `rewordUsageError` parses.
      .locale('en')
      // An option with `nargs: 1` consumes the next word, even if it begins with a dash.
      .parserConfiguration({ 'nargs-eats-options': true })
      .strict()
      .recommendCommands()
      .help()
      .alias('h', 'help')
      .version(false)
      // The width is fixed, so that a narrow terminal does not put line breaks into the examples.
      .wrap(110)
      .exitProcess(false)
      .fail((message, error, yargs) => {
        // yargs reports validation failures in `message`, and errors thrown by a command only in `error`.
        if (error instanceof UsageError) throw error;
        if (message && !(error && error.name !== 'YError'))
          throw new UsageError(rewordUsageError(message, optionsOf(yargs)));
        throw error ?? new UsageError(message);
      })
  );
}

/**
 * Returns the option names of the current command from yargs' usage object, which @types/yargs does not
 * declare.
 */
function optionsOf(yargs: unknown): string[] {
  const { getDescriptions } = yargs as { readonly getDescriptions?: () => Readonly<Record<string, unknown>> };
  return Object.keys(getDescriptions?.() ?? {}).filter((name) => name.length > 1);
}

/** Reports an unknown option, and suggests the one that was probably meant. */
function unknownOption(name: string, known: readonly string[]): string {
  const candidate = nearest(name, known);
  return `there is no option --${name}${candidate === undefined ? '' : `; did you mean --${candidate}?`}`;
}

function rewordUsageError(message: string, options: readonly string[]): string {
  const [, name, given, choices] = /Argument: (.+), Given: (.*), Choices: (.*)/.exec(message) ?? [];
  if (name !== undefined) return `${name} must be one of ${choices}, not ${given}`;
  const [, unknown] = /^Unknown arguments?: ([^,]+)/.exec(message) ?? [];
  if (unknown !== undefined && process.argv.some((argument) => argument.startsWith(`--${unknown}`)))
    return unknownOption(unknown, options);
  if (unknown !== undefined) {
    const args = process.argv.slice(2);
    // yargs lists each letter of `-pPASSWORD`.
    if (unknown.length === 1) return `Unknown argument: ${unknown}`;
    const mayBePassword = args.some(mayHoldPassword) || (args[0] === 'users' && args[1] !== unknown);
    if (mayBePassword) return 'there is an unknown argument, which is not shown because it may be a password';
  }
  const [, lacking] = /^Not enough arguments following: (.+)/.exec(message) ?? [];
  if (lacking !== undefined) return `${lacking.length > 1 ? '--' : '-'}${lacking} requires a value`;
  return message.startsWith('Not enough non-option arguments')
    ? 'a required argument is missing, such as a topic name, group id or node id'
    : message;
}

/**
 * Runs a command and sets the exit status: 0 for success, 1 for failure and 2 for a usage error. Error
 * messages may quote untrusted names from the cluster, so they are escaped to a single line. Usage errors
 * keep their line breaks.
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
    const hasLines = error instanceof UsageError || error instanceof MultilineError;
    const text = (hasLines ? printableLines : escapeError)(withoutPasswords(asError(error).message));
    process.stderr.write(`${name}: ${text}\n`);
    if (error instanceof UsageError)
      process.stderr.write(`${error.advice ?? `Run "${name} --help" for usage.`}\n`);
    process.exitCode = error instanceof UsageError ? 2 : 1;
  }
}
