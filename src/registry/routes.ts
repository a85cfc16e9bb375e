/** The routes of Confluent's registry. Each answers with a value that is sent as JSON, or throws a `RegistryError`. */

import type { HttpCall, HttpRoute } from '../transport/http-router.ts';
import { registrationTold, schemaTold, versionTold } from './answers.ts';
import { deleteSubject, deleteVersion, idToKeep, versionsToForget } from './deleting.ts';
import { refusals } from './errors.ts';
import { spend, spendOnText } from './formats/effort.ts';
import { loadFormat } from './formats/index.ts';
import { inForm, isSerialized } from './reading-schemas.ts';
import { compatibilityWith, lookUp, register, type SentSchema } from './registering.ts';
import { flag, jsonOf, page, schemaOf, versionOf } from './requests.ts';
import { contextOf, DEFAULT_CONTEXT, inContext, type RegisteredSchema } from './schema.ts';
import type { SchemasTopic } from './schemas-topic.ts';
import { configFor, deleteConfig, deleteMode, modeFor, setConfig, setMode } from './settings.ts';
import type { RegistryState } from './state.ts';

/** The raw text of a schema is the only answer that is no JSON value of ours. */
export class RawText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export interface RegistryRoute extends Pick<HttpRoute, 'method' | 'path'> {
  answer(call: HttpCall): unknown;
}

/** The release of Confluent's registry whose routes these are. */
const SPOKEN_VERSION = '7.9.0';

/** All routes for one context; `clusterId` tells the id of the cluster. */
export function registryRoutes(
  topic: SchemasTopic,
  context: string,
  clusterId: () => Promise<string>,
): RegistryRoute[] {
  const subjectOf = ({ params }: HttpCall) => inContext(context, params.subject ?? '');
  const get = (path: string, find: (state: RegistryState, call: HttpCall) => unknown): RegistryRoute => ({
    ...{ method: 'GET', path },
    answer: async (call) => {
      if (isSerialized(call.query)) await loadFormat('PROTOBUF');
      return topic.read((state) => find(state, call));
    },
  });
  const oneVersion = (state: RegistryState, call: HttpCall) =>
    versionIn(state, subjectOf(call), call.params.version ?? '', flag(call.query, 'deleted'));
  const withId = (state: RegistryState, { params, query }: HttpCall) => {
    const subject = query.get('subject');
    const found = state.withId(subject ? contextOf(subject) : context, Number(params.id));
    if (found.length === 0) throw refusals.schemaNotFound(params.id);
    return found;
  };
  const how = ({ query }: HttpCall) => ({ normalize: flag(query, 'normalize') });
  /** `/config` and `/config/{subject}` differ in what they are about only. */
  const settings = (path: string, about: (call: HttpCall) => string | null): RegistryRoute[] => [
    get(`/config${path}`, (state, call) =>
      configFor(state, about(call), flag(call.query, 'defaultToGlobal')),
    ),
    {
      ...{ method: 'PUT', path: `/config${path}` },
      answer: (call) => {
        const decision = setConfig(about(call), jsonOf(call.body));
        return topic.change(() => decision);
      },
    },
    {
      ...{ method: 'DELETE', path: `/config${path}` },
      answer: (call) => topic.change((state) => deleteConfig(state, about(call))),
    },
    get(`/mode${path}`, (state, call) => modeFor(state, about(call), flag(call.query, 'defaultToGlobal'))),
    {
      ...{ method: 'PUT', path: `/mode${path}` },
      answer: (call) => {
        const { mode } = jsonOf(call.body);
        return topic.change((state) => setMode(state, about(call), mode, flag(call.query, 'force')));
      },
    },
    {
      ...{ method: 'DELETE', path: `/mode${path}` },
      answer: (call) => topic.change((state) => deleteMode(state, about(call))),
    },
  ];

  return [
    { method: 'GET', path: '/', answer: () => ({}) },
    { method: 'GET', path: '/schemas/types', answer: () => ['JSON', 'PROTOBUF', 'AVRO'] },
    {
      method: 'GET',
      path: '/v1/metadata/version',
      answer: () => ({ version: SPOKEN_VERSION, commitId: '' }),
    },
    {
      ...{ method: 'GET', path: '/v1/metadata/id' },
      answer: async () => {
        const clusters = { 'kafka-cluster': await clusterId(), 'schema-registry-cluster': 'schema-registry' };
        return { scope: { path: [], clusters }, id: '' };
      },
    },
    get('/contexts', (state) => state.contexts()),

    get('/schemas', (state, call) => {
      const { query } = call;
      const versions = subjectsIn(state, query, context).flatMap((subject) => {
        const visible = visibleVersions(state, subject, flag(query, 'deleted'));
        return flag(query, 'latestOnly') ? visible.slice(-1) : visible;
      });
      return page(versions, query).map((each) => {
        const told = versionTold(each, call);
        // The response of this route alone can be larger than a record of the topic.
        spendOnText(JSON.stringify(told));
        return told;
      });
    }),
    get('/schemas/ids/:id', (state, call) => {
      const [found] = withId(state, call);
      const maxId = flag(call.query, 'fetchMaxId') ? { maxId: state.lastId(context) } : {};
      return found && { ...schemaTold(inForm(state, found, call.query), call), ...maxId };
    }),
    get('/schemas/ids/:id/schema', (state, call) => new RawText(withId(state, call)[0]?.text ?? '')),
    get('/schemas/ids/:id/subjects', (state, call) => [
      ...new Set(visibleOf(withId(state, call), call.query).map(({ subject }) => subject)),
    ]),
    get('/schemas/ids/:id/versions', (state, call) =>
      visibleOf(withId(state, call), call.query).map(({ subject, version }) => ({ subject, version })),
    ),
    get('/schemas/guids/:guid', (state, call) => {
      const [found] = state.withGuid(call.params.guid ?? '');
      if (!found) throw refusals.schemaNotFound(call.params.guid);
      return schemaTold(inForm(state, found, call.query), call);
    }),
    get('/schemas/guids/:guid/ids', (state, { params }) => {
      const ids = new Map(
        state.withGuid(params.guid ?? '').map(({ subject, id }) => [contextOf(subject), id]),
      );
      return [...ids].map(([of, id]) => ({ context: of, id }));
    }),

    get('/subjects', (state, { query }) => page(subjectsIn(state, query, context), query)),
    get('/subjects/:subject/versions', (state, call) => {
      const subject = subjectOf(call);
      const versions = visibleVersions(state, subject, flag(call.query, 'deleted'));
      if (versions.length === 0) throw refusals.subjectNotFound(subject);
      return page(versions, call.query).map(({ version }) => version);
    }),
    get('/subjects/:subject/metadata', (state, call) => {
      const subject = subjectOf(call);
      const [keys, values] = [call.query.getAll('key'), call.query.getAll('value')];
      const found = visibleVersions(state, subject, flag(call.query, 'deleted')).findLast(({ metadata }) => {
        const { properties } = (metadata ?? {}) as { properties?: Record<string, string> | null };
        spend(keys.length / 4);
        return keys.every((key, at) => properties?.[key] === values[at]);
      });
      if (!found) throw refusals.schemaNotFound();
      return versionTold(found, call);
    }),
    get('/subjects/:subject/versions/:version', (state, call) =>
      versionTold(inForm(state, oneVersion(state, call), call.query), call),
    ),
    get(
      '/subjects/:subject/versions/:version/schema',
      (state, call) => new RawText(oneVersion(state, call).text),
    ),
    get('/subjects/:subject/versions/:version/referencedby', (state, call) => {
      const { subject, version } = oneVersion(state, call);
      const referrers = visibleOf(state.referrers(subject, version), call.query);
      return [...new Set(referrers.map(({ id }) => id))].sort((a, b) => a - b);
    }),
    {
      ...{ method: 'POST', path: '/subjects/:subject' },
      answer: async (call) => {
        const sent = await schemaIn(call);
        const options = { ...how(call), withDeleted: flag(call.query, 'deleted') };
        return topic.read((state) => versionTold(lookUp(state, subjectOf(call), sent, options), call));
      },
    },
    {
      ...{ method: 'POST', path: '/subjects/:subject/versions' },
      answer: async (call) => {
        const sent = await schemaIn(call);
        const registered = await topic.change((state) => register(state, subjectOf(call), sent, how(call)));
        return registrationTold(registered, call);
      },
    },
    {
      ...{ method: 'DELETE', path: '/subjects/:subject/versions/:version' },
      answer: async (call) => {
        const isPermanent = flag(call.query, 'permanent');
        await topic.refresh();
        const { subject, version } = versionIn(topic.state, subjectOf(call), call.params.version ?? '', true);
        return forgetting(topic, subject, version, isPermanent);
      },
    },
    {
      ...{ method: 'DELETE', path: '/subjects/:subject' },
      answer: async (call) => {
        const subject = subjectOf(call);
        if (!flag(call.query, 'permanent')) return topic.change((state) => deleteSubject(state, subject));
        await topic.refresh();
        const versions = versionsToForget(topic.state, subject);
        for (const version of versions) await forgetting(topic, subject, version, true);
        return versions;
      },
    },

    {
      ...{ method: 'POST', path: '/compatibility/subjects/:subject/versions/:version' },
      answer: async (call) => {
        const sent = await schemaIn(call);
        const [subject, asked] = [subjectOf(call), versionOf(call.params.version ?? '')];
        return topic.read((state) => {
          const isLatestOfNone = asked === undefined && visibleVersions(state, subject, false).length === 0;
          const versions = isLatestOfNone
            ? []
            : [versionIn(state, subject, call.params.version ?? '', false)];
          return verdict(compatibilityWith(state, subject, sent, versions, how(call)), call.query);
        });
      },
    },
    {
      ...{ method: 'POST', path: '/compatibility/subjects/:subject/versions' },
      answer: async (call) => {
        const sent = await schemaIn(call);
        const subject = subjectOf(call);
        return topic.read((state) =>
          verdict(compatibilityWith(state, subject, sent, state.versions(subject), how(call)), call.query),
        );
      },
    },

    ...settings('', () => (context === DEFAULT_CONTEXT ? null : `:${context}:`)),
    ...settings('/:subject', subjectOf),
  ];
}

/** The schema that a client sends, with its language loaded. */
async function schemaIn({ body }: HttpCall): Promise<SentSchema> {
  const sent = schemaOf(body);
  await loadFormat(sent.type);
  return sent;
}

/** Deletes a version. Where it had the highest id, that is noted first, or it could be given again. */
async function forgetting(
  topic: SchemasTopic,
  subject: string,
  version: number,
  isPermanent: boolean,
): Promise<number> {
  if (isPermanent)
    await topic.change((state) => {
      const change = idToKeep(state, subject, version);
      return { answer: undefined, ...(change && { change }) };
    });
  return topic.change((state) => deleteVersion(state, subject, version, isPermanent));
}

const verdict = (obstacles: readonly string[], query: URLSearchParams) => ({
  is_compatible: obstacles.length === 0,
  ...(flag(query, 'verbose') ? { messages: obstacles } : {}),
});

const visibleVersions = (state: RegistryState, subject: string, withDeleted: boolean) =>
  state.versions(subject).filter(({ isDeleted }) => withDeleted || !isDeleted);

const visibleOf = (versions: readonly RegisteredSchema[], query: URLSearchParams) =>
  versions.filter(({ isDeleted }) => flag(query, 'deleted') || !isDeleted);

function versionIn(
  state: RegistryState,
  subject: string,
  text: string,
  withDeleted: boolean,
): RegisteredSchema {
  const version = versionOf(text);
  const versions = visibleVersions(state, subject, withDeleted);
  if (versions.length === 0) throw refusals.subjectNotFound(subject);
  const found = version === undefined ? versions.at(-1) : versions.find((each) => each.version === version);
  if (!found) throw refusals.versionNotFound(text);
  return found;
}

/** The subjects that a query asks for: by prefix, with deleted ones, or only these. */
function subjectsIn(state: RegistryState, query: URLSearchParams, context: string): string[] {
  // `:*:` asks for those of all contexts, as does who neither names a prefix nor a context.
  const prefix = query.get('subjectPrefix') ?? (context === DEFAULT_CONTEXT ? ':*:' : '');
  const isEverywhere = prefix.startsWith(':*:');
  const name = isEverywhere ? prefix.slice(3) : inContext(context, prefix);
  return state.subjects().filter((subject) => {
    const isHere = isEverywhere || contextOf(subject) === contextOf(name);
    if (!isHere || !subject.startsWith(isEverywhere ? '' : name)) return false;
    const hasVisible = visibleVersions(state, subject, false).length > 0;
    return flag(query, 'deletedOnly') ? !hasVisible : hasVisible || flag(query, 'deleted');
  });
}
