/** Gives a schema serde the edition and the cluster of its client, and reports what a serde without an edition loses. */

import type { JsonContext } from '../../client/json-options.ts';
import { check, editionRule, knownOptions } from '../../client/option-rules.ts';
import { inheriting, type Serde } from '../../client/serde.ts';
import { asError } from '../../platform/as-error.ts';
import { warnOfDefault, withEdition } from '../../platform/editions.ts';
import type { Logger } from '../../platform/ports.ts';
import { Output, type Writer } from './bytes.ts';
import { RegistrySession } from './registry-session.ts';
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
  const variantsOf = (edition: number | undefined) =>
    perClient((session) => create({ session, ...withEdition(edition, 'schemas', options) }, user));
  const own = variantsOf(options.edition);
  let inherited: typeof own | undefined;
  return inheriting(own({}), (client) => {
    const { edition, warnings, onLogicalTypes } = client;
    user.warnings = warnings;
    if (!options.edition && options.logicalTypes === undefined) onLogicalTypes?.();
    if (options.edition || !edition) return own(client);
    inherited ??= variantsOf(edition);
    return inherited(client);
  });
}

/** Returns the serde of each client. It is the same for all that may share schema ids. */
function perClient<T>(create: (session: RegistrySession) => Serde<T>): (client: JsonContext) => Serde<T> {
  const sharedSession = new RegistrySession();
  const shared = create(sharedSession);
  const serdes = new WeakMap<object, Serde<T>>();
  return (client) => {
    if (!client.nodes) return shared;
    const serde =
      serdes.get(client.nodes) ??
      (sharedSession.admit(client) ? shared : create(new RegistrySession(client)));
    serdes.set(client.nodes, serde);
    return serde;
  };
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
