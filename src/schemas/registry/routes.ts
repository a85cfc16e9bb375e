/**
 * The routes of the registry's REST API. Each handler returns a value that is sent as JSON, or throws a
 * `RegistryError`.
 */

import { addTo } from '../../core/client/grouping.ts';
import type { HttpCall, HttpRoute } from '../../core/transport/http/http-router.ts';
import { deleteSubject, deleteVersion } from './deleting.ts';
import { RegistryError, registryErrors } from './errors.ts';
import { InvalidSchema, type SchemaType } from './formats/format.ts';
import { loadFormat } from './formats/index.ts';
import { spend, spendOnText } from './formats/work-budget.ts';
import { contractOf, propertyOf } from './metadata.ts';
import {
  candidateSubjects,
  prefixFilter,
  subjectsIn,
  versionIn,
  versionWithId,
  visibleOf,
} from './queries.ts';
import { inRequestedFormat, isSerialized } from './reading-schemas.ts';
import { compatibilityWith, lookUp, register, type SentSchema } from './registering.ts';
import { configUpdateOf, flag, jsonOf, page, schemaOf, versionOf } from './requests.ts';
import { contextOf, inContext, isQualified, type RegisteredSchema, unqualified } from './schema.ts';
import type { SchemasTopic } from './schemas-topic.ts';
import { configFor, deleteConfig, deleteMode, modeFor, setConfig, setMode } from './settings.ts';
import type { RegistryState } from './state.ts';

/** A response body that is sent verbatim, without JSON encoding. */
export class RawText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export interface RegistryRoute extends Pick<HttpRoute, 'method' | 'path'> {
  handler(call: HttpCall): unknown;
}

/** The Confluent Schema Registry release whose API is implemented. */
const API_VERSION = '7.9.0';

const TYPES: readonly SchemaType[] = ['JSON', 'PROTOBUF', 'AVRO'];

type Respond<Found> = (found: Found, call: HttpCall, state: RegistryState) => unknown;

/** Returns all routes for one schema context. */
export function registryRoutes(
  topic: SchemasTopic,
  context: string,
  clusterId: () => Promise<string>,
): RegistryRoute[] {
  const shared = routeContext(topic, context);
  return [
    ...serverRoutes(shared, clusterId),
    ...schemaRoutes(shared),
    ...subjectReadRoutes(shared),
    ...subjectWriteRoutes(shared),
    ...compatibilityRoutes(shared),
    ...settingsRoutes(shared, ''),
    ...settingsRoutes(shared, '/:subject'),
  ];
}

const route = (
  method: HttpRoute['method'],
  path: string,
  handler: RegistryRoute['handler'],
): RegistryRoute => ({ method, path, handler });

const registerOptions = ({ query }: HttpCall) => ({ normalize: flag(query, 'normalize') });

type RouteContext = ReturnType<typeof routeContext>;

/** Returns the lookups that the routes of one schema context share. */
function routeContext(topic: SchemasTopic, context: string) {
  const subjectOf = (state: RegistryState, { params }: HttpCall) =>
    state.resolve(context, params.subject ?? '');
  const get = (path: string, find: (state: RegistryState, call: HttpCall) => unknown): RegistryRoute =>
    route('GET', path, async (call) => {
      if (isSerialized(call.query)) await loadFormat('PROTOBUF');
      return topic.read((state) => find(state, call));
    });

  /**
   * Responds with the schema version that `find` returns. A version from a subject other than `name` is only
   * a fallback, because the exact match may just have been registered on another node. In that case, this
   * node catches up with `_schemas` and searches again.
   */
  const readVersion = async (
    call: HttpCall,
    name: string,
    find: (state: RegistryState) => RegisteredSchema,
    respond: Respond<RegisteredSchema>,
  ): Promise<unknown> => {
    if (isSerialized(call.query)) await loadFormat('PROTOBUF');
    const { response } = await topic.readWithFallback(
      (state) => {
        const found = find(state);
        const isFallback = unqualified(name) !== '' && found.subject !== state.resolve(context, name);
        return { isFallback, response: respond(found, call, state) };
      },
      ({ isFallback }) => isFallback,
    );
    return response;
  };
  /**
   * Looks up the request's subject in each schema context that it may belong to. If all lookups fail, throws
   * the first error.
   */
  const inAnyContext = (
    call: HttpCall,
    find: (state: RegistryState, subject: string) => RegisteredSchema,
    respond: Respond<RegisteredSchema>,
  ): Promise<unknown> => {
    const name = call.params.subject ?? '';
    const findFirst = (state: RegistryState) =>
      firstFound(candidateSubjects(state, context, name), (subject) => find(state, subject));
    return readVersion(call, name, findFirst, respond);
  };
  return { topic, context, subjectOf, get, readVersion, inAnyContext };
}

function serverRoutes({ get }: RouteContext, clusterId: () => Promise<string>): RegistryRoute[] {
  return [
    route('GET', '/', () => ({})),
    route('GET', '/schemas/types', () => TYPES),
    route('GET', '/v1/metadata/version', () => ({ version: API_VERSION, commitId: '' })),
    route('GET', '/v1/metadata/id', async () => {
      const clusters = { 'kafka-cluster': await clusterId(), 'schema-registry-cluster': 'schema-registry' };
      return { scope: { path: [], clusters }, id: '' };
    }),
    get('/contexts', (state, { query }) => {
      const prefix = query.get('contextPrefix') ?? '';
      return page(
        state.contexts().filter((name) => name.startsWith(prefix)),
        query,
      );
    }),
  ];
}

function schemaRoutes({ context, get, readVersion }: RouteContext): RegistryRoute[] {
  const byId = (path: string, respond: Respond<RegisteredSchema>): RegistryRoute =>
    route('GET', `/schemas/ids/:id${path}`, (call) => {
      const hint = call.query.get('subject') ?? '';
      return readVersion(
        call,
        hint,
        (state) => versionWithId(state, context, call.params.id ?? '', hint),
        respond,
      );
    });
  return [
    get('/schemas', (state, call) => listSchemas(state, context, call)),
    byId('', (found, call, state) => {
      const toResponse = call.query.get('subject') ? hintedSchemaResponse : schemaResponse;
      const maxId = flag(call.query, 'fetchMaxId') && { maxId: state.lastId(contextOf(found.subject)) };
      return { ...toResponse(inRequestedFormat(state, found, call.query), call), ...maxId };
    }),
    byId('/schema', (found, { query }, state) => new RawText(inRequestedFormat(state, found, query).text)),
    byId('/subjects', (found, { query }, state) =>
      page([...new Set(sharingId(state, found, query).map(({ subject }) => subject))], query),
    ),
    byId('/versions', (found, { query }, state) =>
      page(sharingId(state, found, query), query).map(({ subject, version }) => ({ subject, version })),
    ),
    get('/schemas/guids/:guid', (state, call) => {
      const all = state.withGuid(call.params.guid ?? '');
      const local = all.find(({ subject }) => contextOf(subject) === context);
      // Prefer a version in the request's schema context. For a version from another context, add the context
      // prefix to its references, because nothing else in the response shows the client where to look them
      // up.
      const found = local ?? (all[0] && withQualifiedReferences(all[0]));
      if (!found) throw registryErrors.schemaNotFound(call.params.guid);
      return schemaResponse(inRequestedFormat(state, found, call.query), call);
    }),
    get('/schemas/guids/:guid/ids', (state, { params }) => {
      const ids = new Map(
        state.withGuid(params.guid ?? '').map(({ subject, id }) => [contextOf(subject), id]),
      );
      return [...ids].map(([of, id]) => ({ context: of, id }));
    }),
  ];
}

function subjectReadRoutes({ context, subjectOf, get, inAnyContext }: RouteContext): RegistryRoute[] {
  const byVersion = (path: string, respond: Respond<RegisteredSchema>): RegistryRoute =>
    route('GET', `/subjects/:subject/versions/:version${path}`, (call) => {
      const [version, withDeleted] = [versionOf(call.params.version ?? ''), flag(call.query, 'deleted')];
      return inAnyContext(call, (state, subject) => versionIn(state, subject, version, withDeleted), respond);
    });
  return [
    get('/subjects', (state, { query }) => page(subjectsIn(state, query, context), query)),
    get('/subjects/:subject/versions', (state, call) => {
      const { query } = call;
      const subject = subjectOf(state, call);
      const all = state.versions(subject);
      const isSigned = flag(query, 'deletedAsNegative');
      const versions = isSigned ? all : visibleOf(all, query);
      if ((flag(query, 'deletedOnly') ? all : versions).length === 0)
        throw registryErrors.subjectNotFound(subject);
      return page(versions, query).map(({ version, isDeleted }) =>
        isSigned && isDeleted ? -version : version,
      );
    }),
    get('/subjects/:subject/metadata', (state, call) => {
      const [keys, values] = [call.query.getAll('key'), call.query.getAll('value')];
      const found = visibleOf(state.versions(subjectOf(state, call)), call.query).findLast((each) => {
        spend(keys.length / 4);
        return keys.every((key, at) => propertyOf(contractOf(each), key) === values[at]);
      });
      if (!found) throw registryErrors.schemaNotFound();
      return versionResponse(inRequestedFormat(state, found, call.query), call);
    }),
    byVersion('', (found, call, state) => {
      const qualifies = call.query.get('referenceFormat') === 'qualified';
      return versionResponse(
        inRequestedFormat(state, qualifies ? withQualifiedReferences(found) : found, call.query),
        call,
      );
    }),
    byVersion(
      '/schema',
      (found, { query }, state) => new RawText(inRequestedFormat(state, found, query).text),
    ),
    byVersion('/referencedby', (found, { query }, state) => {
      const referrers = state
        .referencesTo(found.subject)
        .flatMap(({ from, to }) => (to === found ? [from] : []));
      const ids = new Set(visibleOf(referrers, query).map(({ id }) => id));
      return page(
        [...ids].sort((a, b) => a - b),
        query,
      );
    }),
    route('POST', '/subjects/:subject', async (call) => {
      const sent = await schemaIn(call);
      const options = { ...registerOptions(call), withDeleted: flag(call.query, 'deleted') };
      return inAnyContext(call, (state, subject) => lookUp(state, subject, sent, options), versionResponse);
    }),
  ];
}

function subjectWriteRoutes({ topic, subjectOf }: RouteContext): RegistryRoute[] {
  return [
    route('POST', '/subjects/:subject/versions', async (call) => {
      const sent = await schemaIn(call);
      const registered = await topic.change((state) =>
        register(state, subjectOf(state, call), sent, registerOptions(call)),
      );
      return registrationResponse(registered, call);
    }),
    route('DELETE', '/subjects/:subject/versions/:version', (call) => {
      const [version, isPermanent] = [versionOf(call.params.version ?? ''), flag(call.query, 'permanent')];
      return topic.change((state) => deleteVersion(state, subjectOf(state, call), version, isPermanent));
    }),
    route('DELETE', '/subjects/:subject', (call) =>
      topic.change((state) => deleteSubject(state, subjectOf(state, call), flag(call.query, 'permanent'))),
    ),
  ];
}

function compatibilityRoutes({ topic, subjectOf }: RouteContext): RegistryRoute[] {
  const check = (
    path: string,
    versionsOf: (state: RegistryState, subject: string, call: HttpCall) => readonly RegisteredSchema[],
  ): RegistryRoute =>
    route('POST', `/compatibility/subjects/:subject/versions${path}`, async (call) => {
      const sent = await schemaIn(call);
      return topic.read((state) => {
        const subject = subjectOf(state, call);
        const messages = compatibilityWith(
          state,
          subject,
          sent,
          versionsOf(state, subject, call),
          registerOptions(call),
        );
        return { is_compatible: messages.length === 0, ...(flag(call.query, 'verbose') && { messages }) };
      });
    });
  return [
    check('/:version', (state, subject, { params }) => {
      const version = versionOf(params.version ?? '');
      const isLatestOfNone = version === undefined && state.liveVersions(subject).length === 0;
      return isLatestOfNone ? [] : [versionIn(state, subject, version, false)];
    }),
    check('', (state, subject) => state.liveVersions(subject)),
  ];
}

/**
 * Returns the `/config` and `/mode` routes, either global or per subject depending on `path`. These routes
 * do not follow subject aliases, because an alias has its own settings.
 */
function settingsRoutes({ topic, context, get }: RouteContext, path: string): RegistryRoute[] {
  const scope = (state: RegistryState, { params }: HttpCall) =>
    state.qualify(context, params.subject ?? '') || null;
  const inherits = ({ query }: HttpCall) => flag(query, 'defaultToGlobal');
  return [
    get(`/config${path}`, (state, call) => configFor(state, scope(state, call), inherits(call))),
    route('PUT', `/config${path}`, (call) => {
      const update = configUpdateOf(call.body);
      return topic.change((state) => setConfig(state, scope(state, call), update));
    }),
    route('DELETE', `/config${path}`, (call) =>
      topic.change((state) => deleteConfig(state, scope(state, call))),
    ),
    get(`/mode${path}`, (state, call) => modeFor(state, scope(state, call), inherits(call))),
    route('PUT', `/mode${path}`, (call) => {
      const { mode } = jsonOf(call.body);
      return topic.change((state) => setMode(state, scope(state, call), mode, flag(call.query, 'force')));
    }),
    route('DELETE', `/mode${path}`, (call) => topic.change((state) => deleteMode(state, scope(state, call)))),
  ];
}

/**
 * Parses the request body and loads its schema format. A request without schema text may need any format, so
 * all are loaded.
 */
async function schemaIn({ body }: HttpCall): Promise<SentSchema> {
  const sent = schemaOf(body);
  for (const type of sent.text === '' ? TYPES : [sent.type]) await loadFormat(type);
  return sent;
}

function firstFound(
  subjects: Iterable<string>,
  find: (subject: string) => RegisteredSchema,
): RegisteredSchema {
  let firstError: Error | undefined;
  for (const subject of subjects) {
    try {
      spend(100);
      return find(subject);
    } catch (error) {
      if (!(error instanceof RegistryError || error instanceof InvalidSchema)) throw error;
      firstError ??= error;
    }
  }
  throw firstError;
}

/**
 * Handles `GET /schemas`. With `aliases=true`, `subjectPrefix` also matches subject aliases, and each entry
 * lists the matching aliases of its subject.
 */
function listSchemas(state: RegistryState, context: string, call: HttpCall): object[] {
  const { query } = call;
  const hasPrefix = prefixFilter(query, context);
  const aliases = new Map<string, string[]>();
  for (const [alias, subject] of flag(query, 'aliases') ? state.aliases() : [])
    if (hasPrefix(alias)) addTo(aliases, subject, alias);
  const versions = state
    .subjects()
    .filter((subject) => hasPrefix(subject) || aliases.has(subject))
    .flatMap((subject) =>
      visibleOf(state.versions(subject), query).slice(flag(query, 'latestOnly') ? -1 : 0),
    );
  return page(versions, query).map((each) => {
    const entry = { ...versionResponse(each, call), aliases: aliases.get(each.subject) };
    // Count each entry's size toward the request's CPU limit. This response can contain every schema in the
    // registry, so the size limit of a single schema does not bound it.
    spendOnText(JSON.stringify(entry));
    return entry;
  });
}

/**
 * Lists the subject versions that have the same schema id, sorted so that every node paginates them alike.
 * The in-memory order can differ between nodes, because one may have read `_schemas` before a compaction and
 * another after it.
 */
const sharingId = (state: RegistryState, { subject, id }: RegisteredSchema, query: URLSearchParams) =>
  visibleOf(state.withId(contextOf(subject), id), query).toSorted((a, b) =>
    a.subject === b.subject ? a.version - b.version : a.subject < b.subject ? -1 : 1,
  );

function withQualifiedReferences(schema: RegisteredSchema): RegisteredSchema {
  const references = schema.references.map((each) =>
    isQualified(each.subject)
      ? each
      : { ...each, subject: inContext(contextOf(schema.subject), each.subject) },
  );
  return { ...schema, references };
}

type RequestHeaders = Pick<HttpCall, 'headers'>;

/** The response to `GET /schemas/ids/{id}`. */
const schemaResponse = (
  { type, text, references, metadata, ruleSet, guid }: RegisteredSchema,
  request: RequestHeaders,
) => ({
  ...(acceptsUnknownFields(request) ? { guid } : {}),
  ...(type === 'AVRO' ? {} : { schemaType: type }),
  schema: text,
  ...(references.length === 0 ? {} : { references }),
  ...(metadata === undefined ? {} : { metadata }),
  ...(ruleSet === undefined ? {} : { ruleSet }),
});

/** The response that describes one version of a subject. */
const versionResponse = (registered: RegisteredSchema, request: RequestHeaders) => {
  const { subject, version, id } = registered;
  return { subject, version, id, ...schemaResponse(registered, request) };
};

/**
 * The response to `GET /schemas/ids/{id}?subject=...`. Clients use the returned `subject` to choose the
 * schema context in which they resolve references.
 */
const hintedSchemaResponse = (registered: RegisteredSchema, request: RequestHeaders) => {
  const { subject, version } = registered;
  return {
    ...(acceptsUnknownFields(request) && { subject, version }),
    ...schemaResponse(registered, request),
  };
};

/** The response to a registration. */
const registrationResponse = (registered: RegisteredSchema, request: RequestHeaders) =>
  acceptsUnknownFields(request) ? versionResponse(registered, request) : { id: registered.id };

/**
 * Older clients fail on unknown fields such as `guid`. Newer clients send this header to declare that they
 * ignore them.
 */
const acceptsUnknownFields = ({ headers }: RequestHeaders): boolean =>
  headers['confluent-accept-unknown-properties'] === 'true';
