/** The options that the schema serdes share, and their checks. */

import type { JsonContext } from '../../core/client/json-options.ts';
import {
  checkedLater,
  knownOptions,
  ofType,
  oneOf,
  type Rules,
  unknownOptions,
} from '../../core/client/option-rules.ts';
import type { EditionOption } from '../../core/platform/editions.ts';
import { isPlainObject } from '../../core/platform/plain-object.ts';
import type { RegistryOptions, SchemaRegistry } from './registry-client.ts';
import type { RegistrySession } from './registry-session.ts';
import type { SubjectStrategy } from './subjects.ts';

/** Options common to the Avro, JSON Schema and Protobuf serdes. `edition` defaults to that of the client that uses the serde. */
export interface SchemaOptions extends EditionOption {
  /** The schema registry: a URL, connection options, or an existing client. */
  readonly registry: string | RegistryOptions | SchemaRegistry;
  /**
   * Whether the serde is used for record keys, which selects the key's subject and header. A client infers it from
   * the option that it is given as. Set it for a key serde that you wrap or call directly.
   */
  readonly isKey?: boolean;
  /** The subject name strategy. Defaults to `byTopic`, or to `byTopicAndRecord` with the option `schemas`. */
  readonly subject?: SubjectStrategy;
  /**
   * Whether the serializer registers its schema on first use. If false, the schema must already be
   * registered. Defaults to true.
   */
  readonly register?: boolean;
  /**
   * The location of the schema identifier. `value` (the default) prefixes the payload with the schema id.
   * `header` puts the schema's GUID in a record header and leaves the payload without a prefix; with
   * Confluent's registry this requires release 8. Deserializers accept both.
   */
  readonly idIn?: 'value' | 'header';
  /**
   * Rejects a value with a field that the Avro or Protobuf schema does not have, or with a number that would be rounded.
   * If false, such a field is left out, and a number is stored as the nearest float. Default false, or true with an edition.
   */
  readonly strict?: boolean;
  /**
   * If true, Avro logical types map to `Decimal`, `Date`, `TimeValue` or `Interval` instead of their
   * underlying bytes or number, and a JSON fraction with more digits than a double holds is read as a
   * `Decimal`. Default false, or true with an edition.
   */
  readonly logicalTypes?: boolean;
  /** @internal Set by `editionSerde`. */
  readonly session?: RegistrySession;
  /** @internal Set by `editionSerde` if the serde is used for keys, and `isKey` is not set. */
  readonly place?: JsonContext['place'];
}

const RULES: Rules<SchemaOptions> = {
  registry: checkedLater,
  isKey: ofType('boolean'),
  subject: ofType('function'),
  register: ofType('boolean'),
  idIn: oneOf('value', 'header'),
  strict: ofType('boolean'),
  logicalTypes: ofType('boolean'),
  edition: checkedLater,
  session: checkedLater,
  place: checkedLater,
};

const REGISTRY_RULES: Rules<RegistryOptions> = {
  url: checkedLater,
  username: checkedLater,
  password: checkedLater,
  headers: checkedLater,
  fetch: checkedLater,
};

/** What to write instead of the options of Confluent's and kafkajs's clients. */
const EQUIVALENTS = {
  autoRegisterSchemas: 'register',
  'auto.register.schemas': 'register',
  useLatestVersion: 'no schema option, which selects the latest version',
  'use.latest.version': 'no schema option, which selects the latest version',
  subjectNameStrategy: 'subject',
  baseURLs: 'url',
  host: 'url',
  auth: 'username and password',
  basicAuthCredentials: 'username and password',
};

/**
 * Describes the options that are unknown or invalid. Release 1.0 ignored them, so they only cause warnings.
 * @param ownNames the options of this format
 */
export function optionProblems(what: string, ownNames: readonly string[], options: SchemaOptions): string[] {
  // Only `anySchema` passes a session, with options that it has already checked.
  if (options.session) return [];
  const rules = { ...RULES, ...Object.fromEntries(ownNames.map((name) => [name, checkedLater])) };
  const { registry } = options;
  const hasOptions = isPlainObject(registry);
  const invalid = knownOptions(rules)(options, '');
  return [
    ...unknownOptions(what, rules, options, EQUIVALENTS),
    ...(hasOptions
      ? unknownOptions(`${what}: registry`, REGISTRY_RULES, registry as object, EQUIVALENTS)
      : []),
    ...(invalid ? [`${what}: ${invalid}`] : []),
  ];
}
