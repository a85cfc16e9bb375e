/** Gives a schema serde the edition and the cluster of its client, and reports what a serde without an edition loses. */

import type { JsonContext } from '../../core/client/json-options.ts';
import { check, editionRule, knownOptions } from '../../core/client/option-rules.ts';
import { inheriting, type Serde } from '../../core/client/serde.ts';
import { asError } from '../../core/platform/as-error.ts';
import { warnOfDefault, withEdition } from '../../core/platform/editions.ts';
import { consoleLogger, warnOnce } from '../../core/platform/logging/console-logger.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { Output, type Writer } from './bytes.ts';
import { optionProblems, type SchemaOptions } from './options.ts';
import type { TypeWriter } from './record-types.ts';
import { RegistrySession } from './registry-session.ts';

/** Has the logger of the last client that has used a serde. */
export interface SerdeUser {
  warnings?: Logger | undefined;
  /** The problems of the options that have not been logged yet. */
  readonly problems: string[];
}

/** The name of a serde, and its options besides the common ones. */
interface SerdeKind {
  readonly name: string;
  readonly options: readonly string[];
}

/**
 * Creates a serde. There is a variant for each edition and for keys, because their cached readers and writers differ.
 * Clients that need the same variant share it.
 */
export function editionSerde<T, Options extends SchemaOptions>(
  kind: SerdeKind,
  options: Options,
  create: (options: Options, user: SerdeUser) => Serde<T>,
): Serde<T> {
  check('schema', knownOptions({ edition: editionRule }), options);
  const user: SerdeUser = { problems: optionProblems(kind.name, kind.options, options) };
  const variants = new Map<string, (client: JsonContext) => Serde<T>>();
  const variantFor = (client: JsonContext): Serde<T> => {
    const edition = options.edition ?? client.edition;
    const place = options.place ?? (options.isKey === undefined ? client.place : undefined);
    const variant =
      variants.get(`${edition} ${place}`) ??
      perClient((session) => create({ session, ...withEdition(edition, 'schemas', options), place }, user));
    variants.set(`${edition} ${place}`, variant);
    return variant(client);
  };
  return inheriting(variantFor({}), (client) => {
    const { warnings, onLogicalTypes, place } = client;
    user.warnings = warnings;
    reportProblems(user);
    if (warnings && options.isKey === !place)
      warn(
        user,
        `${kind.name}: isKey is ${options.isKey}, but the serde is used for ${place ? 'keys' : 'values'}`,
      );
    if (!options.edition && options.logicalTypes === undefined) onLogicalTypes?.();
    return variantFor(client);
  });
}

export const warn = ({ warnings = consoleLogger }: SerdeUser, message: string): void =>
  warnOnce(warnings, {}, message);

/** Logs the problems of the options. This waits for the first use of a serde, which shows its logger. */
export function reportProblems(user: SerdeUser): void {
  for (const problem of user.problems.splice(0)) warn(user, problem);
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

/** Returns the writers for the option `strict`. If that is not set, `write` warns of what it loses. */
export function checkedWriters<T>(
  { strict }: SchemaOptions,
  user: SerdeUser,
  writerOf: (strict: boolean) => Writer<T>,
): Pick<TypeWriter<T>, 'write' | 'writeStrictly'> {
  const writeStrictly = writerOf(true);
  const write = strict ? writeStrictly : writerOf(false);
  if (strict !== undefined) return { write, writeStrictly };
  let count = 0;
  const writeAndWarn: Writer<T> = (value, output, at) => {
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
  return { write: writeAndWarn, writeStrictly };
}
