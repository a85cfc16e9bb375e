/** Reads the YAML of all config files, and replaces the environment variables in their values. */

// The import is static: the library is CommonJS, so the bundler would not resolve its named exports otherwise.
import { type Document, LineCounter, parseDocument } from 'yaml';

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

export interface ConfigYaml {
  readonly document: Document;
  /** Returns the number of the line that contains a position in the text. */
  lineAt(position: number): number;
}

/** @throws ConfigTextError */
export function parseYaml(written: string): ConfigYaml {
  // A lone CR is a line break (YAML 1.2, section 5.4), but the parser would continue a comment past it.
  const text = written.replace(/\r\n?/g, '\n');
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { lineCounter, prettyErrors: false });
  const lineAt = (position: number): number => lineCounter.linePos(position).line;
  const [error] = document.errors;
  if (error === undefined) return { document, lineAt };
  const [position] = error.pos;
  const hint = text.startsWith('${', position - 1)
    ? `; a variable between brackets or braces must be in quotes: ['\${NAME}']`
    : '';
  throw new ConfigTextError(`invalid YAML: ${error.message}${hint}`, lineAt(position));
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
