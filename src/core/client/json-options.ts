/** The options of JSON values, and what they do about a value that JSON would lose. */

import { EDITION } from '../platform/editions.ts';
import { consoleLogger } from '../platform/logging/console-logger.ts';
import type { Logger } from '../platform/ports.ts';
import type { OnLoss } from './exact-json.ts';
import { object, oneOf, type Rules } from './option-rules.ts';

/** The options of `json()`. A client's option `json` sets their defaults for all its JSON serdes. */
export interface JsonOptions {
  /**
   * How to read a number that has more digits than a JavaScript number holds. With `exact`, such an integer becomes a
   * bigint, and such a fraction keeps its digits if its object is written again. With `rounded`, both become the
   * nearest number, as in `JSON.parse`. Default `exact`. The progress and the result in a job's status are exact only
   * if the client sets an edition or this option, or for the result, if the queue has the option `result`.
   */
  readonly numbers?: 'exact' | 'rounded' | undefined;
  /**
   * What to do with a value that JSON would lose, such as NaN, `Infinity`, an invalid `Date`, an `Error` in a field or
   * a `Buffer`. With `warn`, it is written as `JSON.stringify` writes it, and a rate-limited warning names the
   * field. With `throw`, it is rejected. A `Set` or `Map` is always rejected. Default `warn`, or `throw` with an edition.
   */
  readonly onLoss?: 'warn' | 'throw' | undefined;
}

/** @internal The part of a client's node directory that a schema serde uses. */
export interface SerdeCluster {
  readonly clusterId: string | undefined;
  /** Grows when the cluster is restored or replaced, but not in a planned switch. */
  readonly generation: number;
  readonly bootstrap: readonly string[];
  /** Undefined once the client is closed. */
  readonly recheck: (() => void) | undefined;
  readonly closeListeners: Set<() => void>;
  candidates(): string[];
}

/** What a client contributes to its serdes. */
export interface JsonContext {
  /** The client's option `json`. */
  readonly json?: JsonOptions | undefined;
  readonly warnings?: Logger | undefined;
  readonly edition?: number | undefined;
  /** @internal */
  readonly nodes?: SerdeCluster | undefined;
  /** Called for a serde that leaves `logicalTypes`, and so the form of its values, to the client's edition. */
  readonly onLogicalTypes?: (() => void) | undefined;
  /** @internal Set for the serde of the keys. With `keyOnly`, the values have no schema serde. */
  readonly place?: 'key' | 'keyOnly';
  /** @internal Set by a test driver. It cannot load schemas, so a key serde must stay the one that the test has prepared. */
  readonly ignoresPlace?: true;
}

const RULES: Rules<JsonOptions> = { numbers: oneOf('exact', 'rounded'), onLoss: oneOf('warn', 'throw') };
export const jsonOptions = object(RULES);

/** Field names can come from data, so further losses share one count. */
const COUNTS_MAX = 32;
const countsByLogger = new WeakMap<Logger, Map<string, number>>();

/** Returns the handler for the losses in a value of `topic`. */
export function lossHandler({ json, warnings = consoleLogger }: JsonContext, topic: string): OnLoss {
  return (problem, isTotal) => {
    if (isTotal || json?.onLoss === 'throw') throw new TypeError(problem);
    const counts = countsByLogger.get(warnings) ?? new Map<string, number>();
    countsByLogger.set(warnings, counts);
    const loss = `${topic} ${problem}`;
    const key = counts.has(loss) || counts.size < COUNTS_MAX ? loss : '';
    const count = (counts.get(key) ?? 0) + 1;
    counts.set(key, count);
    // Warning at every power of ten requires no clock, which a serde does not have.
    if (/^10*$/.test(`${count}`))
      warnings.warn(
        { topic, count },
        `JSON loses data: ${problem}. To reject such values, ${json?.onLoss ? '' : `adopt edition ${EDITION}, or `}set onLoss: 'throw'`,
      );
  };
}
