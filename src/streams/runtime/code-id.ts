/** Identifies the code that computes the tables of an application, so that a start with the same code skips the refresh. */

import { bytes, FOR_CLIENT, jsonSerde, string } from '../../core/client/serde.ts';
import { fingerprintOf } from '../../core/platform/process/fingerprint.ts';
import { packageVersion } from '../../core/platform/process/package.ts';
import { Decimal } from '../../values/numbers.ts';
import { declarationOf, isAggregator } from '../operators/aggregator.ts';
import { decimal, trimScale } from '../operators/totals.ts';
import { copy } from '../state/codec.ts';
import { digestOf } from '../state/digest.ts';
import { ascending } from '../state/sort-keys.ts';
import type { TableCode } from '../topology/table-code.ts';
import { reasonOf } from './failures.ts';
import type { Settings } from './options.ts';
import type { Telemetry } from './telemetry.ts';

/** Add 1 if the library computes another result from a stored row. An application's bundle has no package version. */
const REVISION = 1;

const LIBRARY = new Map<unknown, string>(
  Object.entries({
    ascending,
    bytes,
    copy,
    decimal,
    Decimal,
    decimals: Decimal.prototype,
    jsonSerde,
    string,
    encode: string.serialize,
    trimScale,
  }).map(([name, value]) => [value, name]),
);

/** The version stands for the library's own code, which has caches and loggers. */
function substitute(value: object): unknown {
  // The other functions of a fold are not applied to stored rows again.
  const isFold = Object.hasOwn(value, 'signature') && isAggregator(value) && value.result === copy;
  return (
    LIBRARY.get(value) ?? declarationOf(value) ?? (isFold ? value.signature : Reflect.get(value, FOR_CLIENT))
  );
}

/**
 * Returns the ID, or undefined if a change could go unnoticed. With `checksAgain`, it first makes sure that no variable has
 * changed since the first call. Otherwise the stored results would be a mix, which no ID describes.
 */
export type CodeId = (checksAgain: boolean) => string | undefined;

export function codeIdentifier(
  { shape, functions }: TableCode,
  settings: Settings,
  telemetry: Telemetry,
): CodeId {
  if (functions.length === 0 || !(settings.inspectsCode || settings.codeVersion)) return () => undefined;
  let id: string | undefined;
  let isKnown = false;
  const identify = (): string | undefined => {
    try {
      const code = settings.codeVersion ?? fingerprintOf(functions, substitute);
      const { edition, onError, semantics, version } = settings;
      const current = digestOf(
        JSON.stringify([REVISION, packageVersion(), edition, onError, semantics, version, shape, code]),
      );
      if (isKnown && current !== id) throw new Error('a variable of a function has changed since the start');
      return current;
    } catch (error) {
      telemetry.info(
        { reason: reasonOf(error) },
        'A change of the functions cannot be detected, so each start evaluates all rows again. To avoid that, set the option codeVersion',
      );
      return undefined;
    }
  };
  return (checksAgain) => {
    if (!isKnown || (checksAgain && id)) id = identify();
    isKnown = true;
    return id;
  };
}
