/** Commands are declared as tables, which `addCommands` passes to yargs. `options.ts` has the kinds of parameters. */

import type { ArgumentsCamelCase, Argv, InferredOptionType, Options, PositionalOptions } from 'yargs';
import type { CommonOptions } from './options.ts';

/** An option or positional as in yargs, except that `coerce` also receives `--NAME`, for its error messages. */
interface Parameter extends Omit<Options, 'coerce'> {
  readonly coerce?: (value: never, name: string) => unknown;
}

type ParameterTable = Readonly<Record<string, Parameter>>;

type ValueOf<P> = P extends { readonly coerce: (value: never, name: string) => infer Value }
  ? P extends { readonly demandOption: true } | { readonly default: unknown }
    ? Exclude<Value, undefined>
    : Value | undefined
  : P extends Options
    ? InferredOptionType<P>
    : never;

type ArgumentsOf<Table> = ArgumentsCamelCase<CommonOptions & { [Name in keyof Table]: ValueOf<Table[Name]> }>;

interface Definition<Table> {
  /** In the order of the help. Those that the usage names are positionals, and the others are options. */
  readonly parameters?: Table;
  /** Example command lines, by their description. */
  readonly examples?: Readonly<Record<string, string>>;
  /** Changes the settings of yargs for this command. */
  readonly configure?: (cli: Argv, isHelp?: boolean) => void;
  readonly run: (options: ArgumentsOf<Table>, cli: Argv) => void | Promise<void>;
}

export interface Command {
  readonly name: string;
  readonly addTo: (cli: Argv) => void;
}

/** Declares a command. `usage` is its name and its positionals, such as `show <subject> [number]`. */
export function command<const Table extends ParameterTable = Record<never, never>>(
  usage: string,
  description: string,
  { parameters, examples = {}, configure, run }: Definition<Table>,
): Command {
  const [name = '', ...positionals] = usage.split(/[ <>[\].]+/);
  const build = (cli: Argv, isHelp?: boolean): void => {
    configure?.(cli, isHelp);
    for (const [key, parameter] of Object.entries(parameters ?? {}))
      addParameter(cli, key, parameter, positionals.includes(key));
    // The description is a shell comment above the command. The default two-column layout of yargs would wrap
    // the command, which then could not be pasted.
    for (const [purpose, line] of Object.entries(examples)) cli.example([[`# ${purpose}`], [line]]);
  };
  return {
    name,
    addTo: (cli) =>
      cli.command(usage, description, build, (options) => run(options as ArgumentsOf<Table>, cli)),
  };
}

/** Declares a command that only has subcommands. The error for a missing subcommand lists `choices`. */
export function commandGroup(
  name: string,
  description: string,
  subcommands: readonly Command[],
  choices = namesOf(subcommands),
): Command {
  const build = (cli: Argv) => addCommands(cli, subcommands, `Specify a subcommand: ${choices}`);
  return { name, addTo: (cli) => cli.command(name, description, build) };
}

/** Adds `commands`, one of which the command line must name. */
export function addCommands(
  cli: Argv,
  commands: readonly Command[],
  missingMessage = `Specify a command: ${namesOf(commands)}`,
): Argv {
  for (const each of commands) each.addTo(cli);
  return cli.demandCommand(1, missingMessage);
}

function addParameter(cli: Argv, key: string, { coerce, ...rest }: Parameter, isPositional: boolean): void {
  const options: Options = { ...rest };
  if (coerce) options.coerce = (value) => coerce(value as never, `--${key}`);
  if (!isPositional) {
    cli.option(key, options);
    return;
  }
  // `positional()` ignores the `string` key, which keeps yargs from converting a number.
  if (options.string) cli.string(key);
  cli.positional(key, options as PositionalOptions);
}

/** Returns a list such as "list, set or remove". */
function namesOf(commands: readonly Command[]): string {
  const names = commands.map(({ name }) => name);
  return names.length > 1 ? `${names.slice(0, -1).join(', ')} or ${names.at(-1)}` : names.join();
}
