/** Gives a schema serde the edition of its client, and reports what a serde without an edition loses. */

import { check, editionRule, knownOptions } from '../../client/option-rules.ts';
import { inheriting, type Serde } from '../../client/serde.ts';
import { asError } from '../../platform/as-error.ts';
import { warnOfDefault, withEdition } from '../../platform/editions.ts';
import type { Logger } from '../../platform/ports.ts';
import { Output, type Writer } from './bytes.ts';
import type { SchemaOptions } from './serde.ts';

/** Has the logger of the last client that has used a serde. */
export interface SerdeUser {
  warnings?: Logger | undefined;
}

/** Creates a serde. Clients with an edition share a second one, because the cached readers and writers differ. */
export function editionSerde<T, Options extends SchemaOptions>(
  options: Options,
  create: (options: Options, user: SerdeUser) => Serde<T>,
): Serde<T> {
  check('schema', knownOptions({ edition: editionRule }), options);
  const user: SerdeUser = {};
  const own = create(withEdition(options.edition, 'schemas', options), user);
  let inherited: Serde<T> | undefined;
  return inheriting(own, ({ edition, warnings, onLogicalTypes }) => {
    user.warnings = warnings;
    if (!options.edition && options.logicalTypes === undefined) onLogicalTypes?.();
    if (options.edition || !edition) return own;
    inherited ??= create(withEdition(edition, 'schemas', options), user);
    return inherited;
  });
}

/** The strict writer would double the cost of a value, so it checks the first ones and then a sample. */
const CHECKED = { first: 100, every: 97 };

/** Returns the writer for the option `strict`. If that is not set, the writer warns of what it loses. */
export function checkedWriter<T>(
  { strict }: SchemaOptions,
  user: SerdeUser,
  writerOf: (strict: boolean) => Writer<T>,
): Writer<T> {
  if (strict !== undefined) return writerOf(strict);
  const [write, writeStrictly] = [writerOf(false), writerOf(true)];
  let count = 0;
  return (value, output, at) => {
    const end = write(value, output, at);
    if (!user.warnings || (++count > CHECKED.first && count % CHECKED.every !== 0)) return end;
    try {
      writeStrictly(value, new Output(), 0);
    } catch (error) {
      warnOfDefault(
        user.warnings,
        { reason: asError(error).message },
        'A schema serde has dropped a field or rounded a number',
        'strict',
      );
    }
    return end;
  };
}
