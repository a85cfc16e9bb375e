/** The logic of registration, lookup and compatibility requests, without I/O. */

import {
  DEFAULT_LEVEL,
  type EarlierSchema,
  findIncompatibilities,
  isLevel,
  type ParsedSchema,
} from './compatibility.ts';
import type { SubjectConfig } from './config.ts';
import { registryErrors } from './errors.ts';
import { InvalidSchema } from './formats/format.ts';
import { formatOf } from './formats/index.ts';
import { checkLength } from './formats/json.ts';
import { INCOMPATIBILITIES_MAX } from './formats/work-budget.ts';
import { guidOf } from './guid.ts';
import { findVersion } from './matching.ts';
import {
  type Contract,
  contractOf,
  mergeMetadata,
  mergeRuleSets,
  propertyOf,
  reservedFields,
  VERSION_PROPERTY,
  withoutVersion,
} from './metadata.ts';
import { parse, pinned } from './reading-schemas.ts';
import { type Change, schemaRecord } from './records.ts';
import {
  contextOf,
  GLOBAL_CONTEXT,
  isSame,
  LATEST,
  type RegisteredSchema,
  type Schema,
  type SchemaIdentity,
  unqualified,
} from './schema.ts';
import type { RegistryState } from './state.ts';

/** A schema as a client sends it. An empty text means the schema of the latest version. */
export interface SentSchema extends Omit<Schema, keyof Contract>, Contract {
  /**
   * The schema id to register the schema under. It is allowed only in IMPORT mode, which is used to migrate
   * from another registry.
   */
  readonly id?: number;
  /** The version number to match or assign. With `LATEST`, only the latest existing version can match. */
  readonly version?: number;
}

export interface Decision<T> {
  readonly result: T;
  /** The records to write, in order; none if nothing changes. */
  readonly changes?: readonly Change[];
}

export interface RegisterOptions {
  /** Normalizes the schema before it is compared and stored. */
  readonly normalize?: boolean;
}

/** Adds the schema to the subject as a new version, unless an existing version matches it. */
export function register(
  state: RegistryState,
  subject: string,
  sent: SentSchema,
  options: RegisterOptions,
): Decision<RegisteredSchema> {
  if (unqualified(subject) === '' || contextOf(subject) === GLOBAL_CONTEXT)
    throw registryErrors.invalidSubject(subject);
  const mode = state.mode(subject);
  const isImport = mode === 'IMPORT' && sent.id !== undefined;
  const forbidden = modeProblem(subject, mode, sent);
  const draft = new Draft(state, subject, sent, options, isImport);
  const live = state.liveVersions(subject);
  const candidates = (sent.version === LATEST ? live.slice(-1) : live).filter(
    ({ id, version }) => (sent.id ?? id) === id && [undefined, LATEST, version].includes(sent.version),
  );
  const known = forbidden ? draft.lookUp(candidates) : draft.findRegistered(candidates);
  if (known) return { result: known };
  if (forbidden) throw registryErrors.notPermitted(forbidden);
  draft.assertValid();
  const version = versionFor(state, subject, sent, isImport);
  const incompatibilities = isImport ? [] : draft.incompatibilities(live);
  if (incompatibilities.length > 0) throw registryErrors.incompatible(subject, incompatibilities);
  const schema = draft.asVersion(version);
  const identity = { type: schema.type, guid: guidOf(schema) };
  const context = contextOf(subject);
  const id = sent.id ?? idOf(state, context, identity) ?? state.lastId(context) + 1;
  if (state.withId(context, id).some((other) => !isSame(other, identity)))
    throw registryErrors.notPermitted(`Overwrite new schema with id ${id} is not permitted.`);
  const registered = { ...schema, ...identity, subject, version, id, isDeleted: false };
  return { result: registered, changes: [schemaRecord(registered)] };
}

/** Finds the version of a subject that has this schema. @throws RegistryError if there is none */
export function lookUp(
  state: RegistryState,
  subject: string,
  sent: SentSchema,
  { withDeleted, ...options }: RegisterOptions & { readonly withDeleted: boolean },
): RegisteredSchema {
  const versions = withDeleted ? state.versions(subject) : state.liveVersions(subject);
  if (versions.length === 0) throw registryErrors.subjectNotFound(subject);
  const draft = new Draft(state, subject, sent, options);
  const found = draft.lookUp(versions);
  if (found) return found;
  draft.assertValid();
  throw registryErrors.schemaNotFound();
}

/** Lists the incompatibilities between a schema and the given versions, under the subject's config. */
export function compatibilityWith(
  state: RegistryState,
  subject: string,
  sent: SentSchema,
  versions: readonly RegisteredSchema[],
  options: RegisterOptions,
): string[] {
  const draft = new Draft(state, subject, sent, options);
  draft.assertValid();
  return draft.incompatibilities(versions);
}

function modeProblem(subject: string, mode: string, { id }: SentSchema): string | undefined {
  if (mode.startsWith('READONLY')) return `Subject ${subject} is in read-only mode`;
  if (id !== undefined && mode !== 'IMPORT') return `Subject ${subject} is not in import mode`;
  if (id === undefined && mode === 'IMPORT')
    return `Subject ${subject} is in import mode, where a new schema requires an id`;
  return undefined;
}

/**
 * Chooses the version number of a new schema. An existing version is never overwritten with another schema,
 * even if it is soft-deleted, because records still carry its schema id.
 */
function versionFor(state: RegistryState, subject: string, sent: SentSchema, isImport: boolean): number {
  const next = (state.versions(subject).at(-1)?.version ?? 0) + 1;
  const { version = next } = sent;
  if (version === next || version === LATEST) return next;
  if (!isImport)
    throw registryErrors.invalidSchema(
      `Version is not one more than previous version: the next version of ${subject} is ${next}, not ${version}`,
    );
  const taken = state.version(subject, version);
  if (!taken || taken.id === sent.id) return version;
  throw registryErrors.notPermitted(
    `Version ${version} of ${subject} already has the schema with id ${taken.id}. Import another version, or delete this one permanently first`,
  );
}

/**
 * Returns the id that this schema already has in the schema context, if any. All subjects of a context use
 * the same id for the same schema.
 */
const idOf = (state: RegistryState, context: string, wanted: SchemaIdentity): number | undefined =>
  state.withGuid(wanted.guid).find((each) => isSame(each, wanted) && contextOf(each.subject) === context)?.id;

/** A submitted schema, parsed and completed with defaults from the subject's config and latest version. */
class Draft {
  readonly #state: RegistryState;
  readonly #subject: string;
  readonly #sent: SentSchema;
  readonly #config: SubjectConfig;
  readonly #latest: RegisteredSchema | undefined;
  readonly #isNormalized: boolean;
  readonly #isImport: boolean;
  readonly #schema: Omit<Schema, keyof Contract>;
  readonly #parsed: ParsedSchema;
  /** The metadata and rule set that the schema would have if it were registered as a new version. */
  readonly #contract: Contract;
  /**
   * The validation error, if any. It is not thrown at once, because the schema may match a version that was
   * stored before the violated rule was enforced.
   */
  #invalid: InvalidSchema | undefined;

  /** @param isImport if true, the schema is accepted unchanged, without defaults, normalization or validation */
  constructor(
    state: RegistryState,
    subject: string,
    sent: SentSchema,
    options: RegisterOptions,
    isImport = false,
  ) {
    this.#state = state;
    this.#subject = subject;
    this.#sent = sent;
    this.#isImport = isImport;
    this.#config = state.config(subject);
    this.#latest = state.liveVersions(subject).at(-1);
    this.#isNormalized = !isImport && (options.normalize === true || this.#config.normalize === true);
    const source = sent.text === '' ? this.#latest : sent;
    if (!source)
      throw registryErrors.invalidSchema(
        `"schema" is missing, and ${subject} has no version to take it from`,
      );
    const { type } = source;
    this.#parsed = this.#parse(source);
    const format = formatOf(type);
    const { parsed } = this.#parsed;
    const text = this.#isNormalized ? format.normalized(parsed) : format.canonical(parsed);
    // Check the length of the reformatted text too. A text over the limit could be stored, but never parsed
    // again.
    checkLength(text);
    this.#schema = { type, text, references: pinned(state, subject, source.references) };
    this.#contract = isImport ? sent : this.#completedContract();
  }

  /**
   * Finds an existing version that matches the submitted schema. A registration returns that version instead
   * of adding a new one.
   */
  findRegistered(candidates: readonly RegisteredSchema[]): RegisteredSchema | undefined {
    const { defaultMetadata, overrideMetadata, defaultRuleSet, overrideRuleSet } = this.#config;
    // If the config defines default or override metadata or rules, match only versions that already include
    // them. Otherwise the registration would return an older version, and they would never be applied.
    const mustBeComplete = defaultMetadata ?? overrideMetadata ?? defaultRuleSet ?? overrideRuleSet;
    return this.#find(candidates, mustBeComplete === undefined, this.#isNormalized);
  }

  /**
   * Finds the schema for a request that cannot add a version. Differences that normalization removes are
   * ignored.
   */
  lookUp(candidates: readonly RegisteredSchema[]): RegisteredSchema | undefined {
    const find = (parsed: ParsedSchema) => this.#find(candidates, true, true, parsed);
    const { type, parsed } = this.#parsed;
    const former = formatOf(type).asFormerlyStored?.(parsed);
    return find(this.#parsed) ?? (former === undefined ? undefined : find({ type, parsed: former }));
  }

  /** Throws `InvalidSchema` if the submitted schema is not valid as a new version. */
  assertValid(): void {
    if (this.#invalid) throw this.#invalid;
    if (this.#isImport || this.#config.validateFields !== true || this.#schema.type !== 'JSON') return;
    const name = this.#fieldNames().find((each) => each.startsWith('$$'));
    if (name)
      throw new InvalidSchema(`the property ${name} begins with $$, which validateFields does not allow`);
  }

  /** Lists the incompatibilities between this schema and the given versions. */
  incompatibilities(versions: readonly RegisteredSchema[]): string[] {
    const {
      compatibilityLevel: level = DEFAULT_LEVEL,
      compatibilityGroup: group,
      validateFields,
    } = this.#config;
    const peers = versions.filter(
      (each) => !group || propertyOf(contractOf(each), group) === propertyOf(this.#contract, group),
    );
    const earlier = peers.map((each) => lazilyParsed(this.#state, each));
    return [
      ...(validateFields ? this.#reservedFieldConflicts(versions.at(-1)) : []),
      ...findIncompatibilities(this.#parsed, earlier, isLevel(level) ? level : DEFAULT_LEVEL),
    ];
  }

  /**
   * Returns the schema to store. As in Confluent's registry, `confluent:version` is set if the client
   * specified a version.
   */
  asVersion(version: number): Schema {
    const { metadata, ruleSet } = this.#contract;
    const source = this.#sent.metadata ? this.#sent : contractOf(this.#latest ?? this.#sent);
    const isNamed = this.#sent.version !== undefined || propertyOf(source, VERSION_PROPERTY) !== undefined;
    const stamp =
      isNamed && !this.#isImport ? { properties: { [VERSION_PROPERTY]: `${version}` } } : undefined;
    return this.#with({ metadata: mergeMetadata(metadata, stamp), ruleSet });
  }

  #parse(schema: Schema): ParsedSchema {
    const leniently = (): ParsedSchema => parse(this.#state, this.#subject, schema, 'stored');
    if (this.#isImport || this.#config.validateNewSchemas === false || schema === this.#latest)
      return leniently();
    try {
      return parse(this.#state, this.#subject, schema);
    } catch (error) {
      if (!(error instanceof InvalidSchema) || this.#state.versions(this.#subject).length === 0) throw error;
      this.#invalid = error;
      return leniently();
    }
  }

  /**
   * Returns the metadata and rule set with the configured defaults and overrides applied. If the client
   * omitted either, it is inherited from the latest version.
   */
  #completedContract(): Contract {
    const { defaultMetadata, overrideMetadata, defaultRuleSet, overrideRuleSet } = this.#config;
    const inherited = this.#latest ? contractOf(this.#latest) : {};
    const { metadata = withoutVersion(inherited.metadata), ruleSet = inherited.ruleSet } = this.#sent;
    return {
      metadata: mergeMetadata(mergeMetadata(defaultMetadata, metadata), overrideMetadata),
      ruleSet: mergeRuleSets(mergeRuleSets(defaultRuleSet, ruleSet), overrideRuleSet),
    };
  }

  /**
   * Finds the candidate version that matches the schema. It first tries the metadata and rules as the client
   * sent them (if `asSent` is true), and then with defaults and overrides applied.
   */
  #find(
    candidates: readonly RegisteredSchema[],
    asSent: boolean,
    isLoose: boolean,
    parsed = this.#parsed,
  ): RegisteredSchema | undefined {
    const find = (contract: Contract): RegisteredSchema | undefined => {
      const query = { subject: this.#subject, schema: this.#with(contract), parsed, isLoose };
      return findVersion(this.#state, query, candidates);
    };
    const { text, metadata, ruleSet } = this.#sent;
    const differs = metadata !== this.#contract.metadata || ruleSet !== this.#contract.ruleSet;
    return (asSent && differs && text !== '' ? find(this.#sent) : undefined) ?? find(this.#contract);
  }

  #with({ metadata, ruleSet }: Contract): Schema & Contract {
    return { ...this.#schema, ...(metadata && { metadata }), ...(ruleSet && { ruleSet }) };
  }

  #reservedFieldConflicts(previous: RegisteredSchema | undefined): string[] {
    const reserved = reservedFields(this.#contract);
    const before = previous ? [...reservedFields(contractOf(previous))] : [];
    const removed = before.filter((name) => !reserved.has(name));
    const used = this.#fieldNames().filter((name) => reserved.has(name));
    return [
      ...removed.map(
        (name) =>
          `the reserved field ${name} of version ${previous?.version} is missing from confluent:reserved`,
      ),
      ...used.map((name) => `the field ${name} conflicts with a reserved field of confluent:reserved`),
    ].slice(0, INCOMPATIBILITIES_MAX);
  }

  #fieldNames(): readonly string[] {
    return formatOf(this.#parsed.type).fieldNames(this.#parsed.parsed);
  }
}

/**
 * Wraps a stored version so that it is parsed only when it is compared. Non-transitive compatibility levels
 * compare only the latest version.
 */
const lazilyParsed = (state: RegistryState, stored: RegisteredSchema): EarlierSchema => ({
  type: stored.type,
  version: stored.version,
  get parsed() {
    return parse(state, stored.subject, stored, 'stored').parsed;
  },
});
