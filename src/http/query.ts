/** Parses query strings strictly, because an ignored filter or schema would read or write the wrong data. */

import { didYouMean } from '../core/platform/text/nearest.ts';
import { excerpt } from '../values/json.ts';
import { badRequest } from './errors.ts';

export const INT32_MAX = 2 ** 31 - 1;

const lettersOf = (name: string): string => name.toLowerCase().replace(/[-_]|^amp;|s$/g, '');

export class Query {
  /** The parameters that are not among the known ones, as they were sent: `name=value`, still percent-encoded. */
  readonly others: string[] = [];
  readonly #values: URLSearchParams;

  /** @throws HttpError if a parameter is unknown. With `allowsOthers`, only if it is a known one in another spelling. */
  constructor(text: string, known: readonly string[], allowsOthers = false) {
    try {
      // URLSearchParams would replace invalid bytes with U+FFFD.
      decodeURIComponent(text);
    } catch {
      throw badRequest('the query is not percent-encoded UTF-8');
    }
    this.#values = new URLSearchParams(text);
    const pairs = allowsOthers ? text.replace(/^\?/, '').match(/[^&]+/g) : undefined;
    for (const [index, name] of [...this.#values.keys()].entries()) {
      if (known.includes(name)) continue;
      const pair = pairs?.[index];
      if (pair && !known.some((each) => lettersOf(each) === lettersOf(name))) {
        this.others.push(pair);
        continue;
      }
      // A malformed query may have a token in place of a name, so only its beginning is shown.
      const shown = name.slice(0, 24);
      throw badRequest(`the parameter ${excerpt(shown)} is unknown here${didYouMean(shown, known)}`);
    }
  }

  all(name: string): string[] {
    return this.#values.getAll(name);
  }

  text(name: string): string | undefined {
    const [first, second] = this.all(name);
    if (second !== undefined) throw badRequest(`the parameter ${name} may occur only once`);
    return first;
  }

  integer(name: string, max = INT32_MAX, min = 0): number | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : integerIn(name, text, max, min);
  }

  /** The first choice is the default. */
  choice<T extends string>(name: string, choices: readonly [T, ...T[]]): T {
    const text = this.text(name) ?? choices[0];
    if (choices.includes(text as T)) return text as T;
    throw badRequest(`${name} must be one of ${choices.join(', ')}, not ${excerpt(text)}`);
  }

  /** Rejects a query that has more than one of these parameters. */
  exclusive(...names: readonly string[]): void {
    const given = names.filter((name) => this.#values.has(name));
    if (given.length > 1) throw badRequest(`set only one of the parameters ${given.join(' and ')}`);
  }
}

export function integerIn(name: string, text: string, max = INT32_MAX, min = 0): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw badRequest(`${name} must be an integer from ${min} to ${max}, not ${excerpt(text)}`);
}
