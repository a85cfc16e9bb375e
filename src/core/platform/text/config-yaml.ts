/** Reads the YAML of all config files, and replaces the environment variables in their values. */

// The import is static: the library is CommonJS, so the bundler would not resolve its named exports otherwise.
import { type Document, isScalar, LineCounter, parseDocument, visit, type YAMLError } from 'yaml';
import { registerTwin } from '../process/twin-classes.ts';
import { mayHoldPassword } from './passwords.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** Invalid YAML, or a variable that is not set. The message quotes no line, because a line may hold a password. */
export class ConfigTextError extends Error {
  override readonly name = 'ConfigTextError';
  readonly line: number | undefined;

  constructor(message: string, line?: number) {
    super(message);
    this.line = line;
  }
}
registerTwin('ConfigTextError', ConfigTextError);

export interface ConfigYaml {
  readonly document: Document;
  /** The text to which the positions in `document` refer. */
  readonly text: string;
  /** Returns the number of the line that contains a position in the text. */
  lineAt(position: number): number;
}

/** @throws ConfigTextError */
export function parseYaml(written: string): ConfigYaml {
  // A lone CR is a line break (YAML 1.2, section 5.4), but the parser would continue a comment past it.
  const text = written.replace(/\r\n?/g, '\n');
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { lineCounter, prettyErrors: false, logLevel: 'error' });
  const lineAt = (position: number): number => lineCounter.linePos(position).line;
  const [error] = document.errors;
  if (error === undefined) {
    const yaml = { document, text, lineAt };
    checkQuotes(yaml);
    return yaml;
  }
  const [position] = error.pos;
  const hint = text.startsWith('${', position - 1)
    ? `; a variable between brackets or braces must be in quotes: ['\${NAME}']`
    : /:\u00a0/.test(text)
      ? '; replace the no-break space after a colon with a space'
      : '';
  throw new ConfigTextError(`invalid YAML: ${problemOf(error)}${hint}`, lineAt(position));
}

/**
 * Returns the text of a scalar that YAML reads as a number, such as the password `007`. A boolean is never text,
 * because `deadLetterTopic: false` does not mean a topic of that name.
 */
export function writtenText(node: unknown): string | undefined {
  return isScalar(node) && typeof node.value === 'number' ? node.source : undefined;
}

const QUOTE_IT = 'put a value with special characters in single quotes';

/** The parser's messages quote the text in these two cases, and otherwise after a colon. */
function problemOf({ code, message }: YAMLError): string {
  if (code === 'BAD_DQ_ESCAPE') return `an invalid escape sequence; ${QUOTE_IT}`;
  if (code === 'TAG_RESOLVE_FAILED') return `an unknown tag; ${QUOTE_IT}`;
  return message.replace(/(?<=\w): .*/s, '');
}

/** Rejects the passwords that YAML takes for syntax, before a later error names them as an alias or an unknown key. */
function checkQuotes({ document, text, lineAt }: ConfigYaml): void {
  const invalid = (problem: string, position = 0) =>
    new ConfigTextError(`invalid YAML: ${problem}; ${QUOTE_IT}`, lineAt(position));
  visit(document, {
    Alias(_, alias) {
      if (!alias.resolve(document)) throw invalid('an alias has no anchor', alias.range?.[0]);
    },
    Map(_, { flow, items, range }) {
      if (!flow || !mayHoldPassword(text.slice(range?.[0], range?.[1]))) return;
      if (items.some(({ key, value }) => value === null || !isScalar(key)))
        throw invalid('an item between braces is not "key: value"', range?.[0]);
    },
  });
}

/** Matches `${NAME}`, and `${NAME:-default}` and `${NAME:?message}` as in a shell or Docker Compose. A default can name another variable. */
const VARIABLE = /\$\{(\w+)(?:(:?[-?])((?:[^$}]|\$(?!\{)|\$\{[^}]*\})*))?\}/g;

/**
 * Replaces the variables in every string of a parsed value, which keeps secrets out of the file. The value of a
 * variable is never parsed as YAML, or searched for further variables.
 * @throws ConfigTextError if a variable is not set
 */
export function withVariables<T>(value: T, env: Environment): T {
  if (typeof value === 'string')
    return value.replace(VARIABLE, (_, name: string, operator: string | undefined, text: string) => {
      const found = Object.hasOwn(env, name) ? env[name] : undefined;
      // With a colon, an empty variable counts as unset.
      if (found !== undefined && (found !== '' || !operator?.startsWith(':'))) return found;
      if (operator?.endsWith('-')) return withVariables(text, env);
      throw new ConfigTextError(
        `the config refers to the environment variable ${name}, which is not set${text ? ` (${text})` : ''}`,
      );
    }) as T;
  if (Array.isArray(value)) return value.map((each) => withVariables(each, env)) as T;
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, withVariables(each, env)])) as T;
}

/** True if a string anywhere in a parsed value refers to a variable. */
export function hasVariables(value: unknown): boolean {
  if (typeof value === 'string') return value.search(VARIABLE) >= 0;
  return typeof value === 'object' && value !== null && Object.values(value).some(hasVariables);
}
