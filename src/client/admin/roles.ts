/**
 * The ACL entries that each role consists of. Topics are granted by name wherever their names are known in advance,
 * because the prefix `mail.` would also open the queue `mail.eu`.
 */

import type { AclEntry, AclOperation } from '../../core/client/admin/types.ts';
import { CLUSTER_NAME, WILDCARD } from '../../core/protocol/access/access.ts';
import {
  callPermissionsOf,
  markerNameOf,
  parseMarkerName,
  type StoredGrant,
} from '../../core/protocol/access/roles.ts';
import { progressTopicOf } from '../../core/protocol/reading/progress.ts';
import { HTTP_STATE_TOPICS, SCHEMAS_TOPIC } from '../../core/protocol/topics/internal-topics.ts';
import {
  deadEventsOf,
  inboxOf,
  REQUESTS_SUFFIX,
  requestsOf,
  topicOf,
} from '../../core/protocol/topics/nest-names.ts';
import { topicNameProblem } from '../../core/protocol/topics/topic-name.ts';
import { DIVERGED_PREFIX } from '../../mirrors/protocol/messages/rewind.ts';
import { checkQueueName, jobTargetsOf, PRIORITIES, queueTopicNames } from '../../queues/client/names.ts';
import { semanticsTopicOf } from '../../streams/admin/streams-semantics.ts';

/** The options of a grant that list names. */
export const LIST_OPTIONS = [
  'read',
  'write',
  'group',
  'queue',
  'parent',
  'transactional-id',
  'dead-letters',
  'internal',
  'keys',
] as const;
export const FLAG_OPTIONS = ['prefix', 'writable'] as const;

type Options = Record<(typeof LIST_OPTIONS)[number], readonly string[]> &
  Record<(typeof FLAG_OPTIONS)[number], boolean>;

/** A role on one queue, topic, application or connector. */
export interface Grant extends Partial<Readonly<Options>> {
  readonly role: RoleName;
  readonly name: string;
}

type Permission = Omit<AclEntry, 'permission' | 'principal' | 'host'>;

interface Role {
  /** What the name of a grant refers to. */
  readonly of: 'topic' | 'queue' | 'application id' | 'source' | 'group' | 'mirror' | 'cluster';
  readonly options: readonly (keyof Options)[];
  /** At least one of these options is required, because the role is useless without. */
  readonly requires?: readonly (keyof Options)[];
  permissions(name: string, options: Partial<Options>): Permission[];
}

const on =
  (resource: AclEntry['resource']) =>
  (operations: readonly AclOperation[], names: readonly string[] = [], isPrefix = false): Permission[] =>
    names.flatMap((name) =>
      operations.map((operation) => ({
        operation,
        resource,
        name,
        pattern: isPrefix ? 'prefixed' : 'literal',
      })),
    );
const topics = on('topic');
const groups = on('group');
const transactions = (ids: readonly string[] = [], isPrefix = false) =>
  on('transactionalId')(['write'], ids, isPrefix);

const cluster = (...operations: AclOperation[]) => on('cluster')(operations, [CLUSTER_NAME]);

const CONFIGS = ['describeConfigs', 'alterConfigs'] as const;
/** The topic that records which dead letters were removed. It is also the transactional id that writes it. */
const removalsOf = (queue: string) => `${queueTopicNames(queue).dead}.removed`;
const topicsOf = (queue: string) => [...Object.values(queueTopicNames(queue)), removalsOf(queue)];

/** Nodes write delayed and tracked jobs to their targets, so a principal that creates those topics needs the same permission. */
function caller(name: string, { queue: others = [], ...options }: Partial<Options>): Permission[] {
  const { delayed, status, replies } = queueTopicNames(name);
  return [
    ...topics(['write', 'create'], [...[name, ...others].flatMap(jobTargetsOf), status]),
    ...topics(['read'], [delayed, status, replies]),
    ...topics(['create'], [replies]),
    ...topics(CONFIGS, others.length > 0 ? [status] : []),
    ...groups(['describe'], [name]),
    ...transactions(options['transactional-id']),
  ];
}

/** A worker also adds jobs, because a long backoff or a postponed job is written to the delay topic. */
function worker(name: string, options: Partial<Options>): Permission[] {
  const { status, replies, dead } = queueTopicNames(name);
  const roots = options.parent?.map((parent) => queueTopicNames(parent).status);
  return [
    ...caller(name, options),
    ...topics(['read'], topicsOf(name)),
    ...topics(['write'], [replies]),
    // The retention of statuses and dead letters is a worker option.
    ...topics(CONFIGS, [status, dead]),
    ...topics(['read', 'write'], roots),
    ...groups(['read', ...CONFIGS], [name]),
    ...transactions([`${name}.worker.`], true),
  ];
}

const byKey = (permissions: readonly Permission[], patterns: readonly string[]): Permission[] =>
  patterns.flatMap((keys) => permissions.map((permission) => ({ ...permission, keys })));

const progressOf = (names: readonly string[] = []) =>
  names.filter((name) => name !== WILDCARD).map(progressTopicOf);

const CONNECTOR = ['read', 'write', 'create', 'describeConfigs'] as const;
const source = (name: string, write: readonly string[] = []): Permission[] => [
  ...topics(CONNECTOR, [`${name}.source-state`, `${name}.dead-letters`, ...write]),
  ...transactions([`${name}.source`]),
];

/** `mirror verify` reads the cleanup policy. */
const standbyReader = (name: string, { prefix, queue = [] }: Partial<Options>): Permission[] => [
  ...topics(['read', 'describeConfigs'], [name], prefix),
  ...topics(
    ['read', 'describeConfigs'],
    name === WILDCARD ? [] : [...queue.flatMap(topicsOf), SCHEMAS_TOPIC, ...HTTP_STATE_TOPICS],
  ),
];

const eventTopicOf = (pattern: string) => (pattern === WILDCARD ? pattern : topicOf(pattern));
const requestPatternOf = (queue: string) =>
  queue.endsWith(REQUESTS_SUFFIX) ? queue.slice(0, -REQUESTS_SUFFIX.length) : undefined;

function requestQueueOf(queue: string): string {
  const pattern = requestPatternOf(queue);
  return pattern === undefined ? queue : requestsOf(pattern);
}

/** A pattern is hashed as text, so any other spelling than Nest's would grant a topic that nothing uses. */
function patternProblem(pattern: string): string | undefined {
  if (!pattern.startsWith('{'))
    return pattern.includes(',') ? 'repeat the option for each pattern' : undefined;
  const sorted = (_: string, value: unknown) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => a.localeCompare(b)))
      : value;
  try {
    if (JSON.stringify(JSON.parse(pattern), sorted) === pattern) return undefined;
  } catch {
    // Rejected below.
  }
  return 'write an object as JSON with sorted keys and no spaces, such as {"cmd":"sum"}';
}

/** Returns why a grant names a topic that cannot exist, if it does. */
function topicProblem(grant: Grant): string | undefined {
  const isNest = grant.role === 'nest';
  const named = {
    'the topic': ROLES[grant.role].of === 'topic' ? [grant.name] : [],
    '--read': grant.read,
    '--write': grant.write,
    '--dead-letters': grant['dead-letters'],
    '--queue': isNest ? grant.queue?.flatMap((queue) => requestPatternOf(queue) ?? []) : [],
  };
  for (const [what, names = []] of Object.entries(named))
    for (const name of names) {
      const problem = isNest ? patternProblem(name) : name !== WILDCARD && topicNameProblem(name);
      if (problem) return `${what} ${JSON.stringify(name)} is invalid: ${problem}`;
    }
  return undefined;
}

export const ROLES = {
  producer: {
    of: 'topic',
    options: ['prefix', 'transactional-id'],
    permissions: (name, options) => [
      ...topics(['write'], [name], options.prefix),
      ...transactions(options['transactional-id']),
    ],
  },
  consumer: {
    of: 'topic',
    options: ['prefix', 'group'],
    permissions: (name, { prefix, group }) => [
      ...topics(['read'], [name], prefix),
      ...groups(['read'], group),
    ],
  },
  adder: {
    of: 'queue',
    options: ['queue'],
    // A flow looks up the queues to which its status topic delivers.
    permissions: (name, { queue = [] }) =>
      topics(
        ['describeConfigs'],
        [name, ...queue].map((each) => queueTopicNames(each).status),
      ),
  },
  /** Every change requires another operation on a topic, or `read` on a group. */
  viewer: {
    of: 'queue',
    options: [],
    permissions: (name) => [
      ...topics(['read', 'describeConfigs'], name === WILDCARD ? [name] : topicsOf(name)),
      ...groups(['describe', 'describeConfigs'], [name]),
      ...(name === WILDCARD
        ? [...cluster('describe', 'describeConfigs'), ...on('transactionalId')(['describe'], [name])]
        : []),
    ],
  },
  caller: { of: 'queue', options: ['queue', 'transactional-id'], permissions: caller },
  worker: { of: 'queue', options: ['queue', 'parent', 'transactional-id'], permissions: worker },
  operator: {
    of: 'queue',
    options: [],
    permissions: (name) => [
      ...worker(name, {}),
      ...topics(['describeConfigs', 'delete'], topicsOf(name)),
      // Adopting a topic sets its configs.
      ...topics(
        ['alterConfigs'],
        PRIORITIES.map((priority) => queueTopicNames(name)[priority]),
      ),
      ...topics(['write', 'create'], [removalsOf(name)]),
      ...groups(['delete'], [name]),
      ...transactions([removalsOf(name)]),
    ],
  },
  'end-users': {
    of: 'topic',
    options: ['prefix', 'keys', 'writable'],
    permissions: (name, { prefix, keys = ['{sub}', '{sub}/*'], writable }) =>
      byKey(topics(writable ? ['read', 'write'] : ['read'], [name], prefix), keys),
  },
  'job-progress': {
    of: 'queue',
    options: ['keys'],
    permissions: (name, { keys = ['{sub}/*'] }) =>
      byKey(topics(['read'], [queueTopicNames(name).status]), keys),
  },
  streams: {
    of: 'application id',
    options: ['read', 'write', 'internal'],
    requires: ['read'],
    permissions(name, { read, write, internal }) {
      const named = internal?.flatMap((each) => [`${name}-${each}-changelog`, `${name}-${each}-repartition`]);
      return [
        // A table must know how long its topic keeps tombstones.
        ...topics(['read', 'describeConfigs'], read),
        ...topics(['read'], progressOf(read)),
        ...topics(['write', 'create', 'describeConfigs'], progressOf(write)),
        // The application shortens an error text to the size that its dead letter topic allows.
        ...topics(['write', 'create', 'describeConfigs'], write),
        ...topics(
          [...CONNECTOR, 'delete'],
          named ? [...named, semanticsTopicOf(name)] : [`${name}-`],
          !named,
        ),
        ...groups(['read'], [name]),
        ...transactions([`${name}-`], true),
      ];
    },
  },
  source: {
    of: 'source',
    options: ['write'],
    permissions: (name, { write }) => [
      ...source(name, write),
      ...topics(['write', 'create', 'describeConfigs'], progressOf(write)),
      ...topics(CONNECTOR, write ? [] : [`${name}.`], true),
    ],
  },
  outbox: {
    of: 'source',
    options: ['write', 'queue'],
    requires: ['write', 'queue'],
    permissions: (name, { write, queue = [] }) => [
      ...source(name, write),
      ...topics(
        ['read', 'write', 'create'],
        queue.flatMap((each) => [...jobTargetsOf(each), queueTopicNames(each).status]),
      ),
      ...transactions([`${name}.outbox`]),
    ],
  },
  sink: {
    of: 'group',
    options: ['read', 'dead-letters'],
    requires: ['read'],
    permissions: (name, { read, 'dead-letters': dead }) => [
      ...topics(['read'], read),
      ...groups(['read'], [name]),
      ...topics(['write', 'create', 'describeConfigs'], dead),
      ...transactions(
        dead?.map((topic) => `${topic}-`),
        true,
      ),
    ],
  },
  'mirror-source': {
    of: 'topic',
    options: ['prefix', 'group', 'queue'],
    permissions: (name, { prefix, group = [], queue = [] }) => [
      ...topics(['read', 'describeConfigs'], [name], prefix),
      ...topics(['read', 'describeConfigs'], queue.flatMap(topicsOf)),
      ...groups(['describe', 'describeConfigs'], [...group, ...queue]),
    ],
  },
  'mirror-target': {
    of: 'topic',
    options: ['prefix', 'group', 'queue'],
    permissions: (name, { prefix, group = [], queue = [] }) => [
      ...cluster('alter'),
      ...topics(['read'], [name], prefix),
      ...topics(['read'], queue.flatMap(topicsOf)),
      // A promotion sets the dead-letter topic of each queue's group.
      ...(name === WILDCARD
        ? topics(['write'], [queueTopicNames('').dead], true)
        : topics(
            ['write'],
            queue.map((each) => queueTopicNames(each).dead),
          )),
      ...groups(['alterConfigs'], [...group, ...queue]),
    ],
  },
  /** The same on both clusters, so that the link can be reversed. Cuts contain credentials, so the source requires ALTER. */
  standby: {
    of: 'topic',
    options: ['prefix', 'queue'],
    permissions: (name, { prefix = false, queue = [] }) => [
      ...cluster('alter'),
      ...standbyReader(name, { prefix, queue }),
      // A promotion saves the records beyond the cut, and a reversal deletes the topics that it copies again.
      ...topics(['create', 'write', 'read'], [DIVERGED_PREFIX], true),
      ...topics(['delete'], [name], prefix),
      ...topics(
        ['delete'],
        name === WILDCARD ? [] : [...queue.flatMap(topicsOf), SCHEMAS_TOPIC, ...HTTP_STATE_TOPICS],
      ),
    ],
  },
  'standby-source': { of: 'topic', options: ['prefix', 'queue'], permissions: standbyReader },
  'standby-target': { of: 'mirror', options: [], permissions: () => topics(['describe'], [WILDCARD]) },
  backup: { of: 'cluster', options: [], permissions: () => [] },
  nest: {
    of: 'group',
    options: ['read', 'write', 'queue'],
    permissions: (name, { read = [], write = [], queue = [] }) => [
      ...topics(['read', 'create'], read.map(eventTopicOf)),
      ...topics(['write', 'create'], [...write.map(eventTopicOf), deadEventsOf(name)]),
      ...groups(['read'], [name]),
      ...[inboxOf(name), ...queue.map(requestQueueOf)].flatMap((each) => worker(each, {})),
    ],
  },
} as const satisfies Record<string, Role>;

export type RoleName = keyof typeof ROLES;

/** Kafka's protocol cannot list an entry whose name has more than 32,767 bytes. */
const RECORD_CHARS_MAX = 30_000;

/** Returns the options that a grant sets, as pairs of name and value. A flag has an empty value. */
export const optionsOf = (grant: Grant): [keyof Options, string][] => [
  ...LIST_OPTIONS.flatMap(
    (option) => grant[option]?.map((value): [keyof Options, string] => [option, value]) ?? [],
  ),
  ...FLAG_OPTIONS.flatMap((option): [keyof Options, string][] => (grant[option] ? [[option, '']] : [])),
];

export const storedGrantOf = (grant: Grant): StoredGrant => ({
  role: grant.role,
  name: grant.name,
  options: `${new URLSearchParams(optionsOf(grant))}`,
});

/** Returns why a grant is invalid, if it is. */
export function grantProblem(grant: Grant): string | undefined {
  const { of, options, requires }: Role = ROLES[grant.role];
  const given = optionsOf(grant);
  const flags = (names: readonly string[], separator: string) =>
    names.map((name) => `--${name}`).join(separator);
  const [foreign] = given.find(([option]) => !options.includes(option)) ?? [];
  if (foreign)
    return `the role ${grant.role} has no option --${foreign}${options.length > 0 ? `; it has ${flags(options, ', ')}` : ''}`;
  if (requires && !given.some(([option]) => requires.includes(option)))
    return `the role ${grant.role} requires ${flags(requires, ' or ')}`;
  const empty = LIST_OPTIONS.find((option) => grant[option]?.includes(''));
  if (empty || grant.name === '') return `${empty ? `--${empty}` : `the ${of}`} is empty`;
  if (grant.name === WILDCARD && (of === 'cluster' || grant.role === 'viewer')) return undefined;
  if (of === 'cluster') return `the role ${grant.role} covers the whole cluster, so its name must be '*'`;
  if (grant.name.includes(WILDCARD) && (of !== 'topic' || grant.prefix || grant.name !== WILDCARD))
    return `* is no wildcard in the ${of}${of === 'topic' ? '; use --prefix, or * alone for all topics' : ''}`;
  if (recordOf('', grant).name.length > RECORD_CHARS_MAX)
    return 'the options are too long; allow some of the names with "odradek acls allow"';
  const queues = grant.role === 'nest' ? grant.queue?.map(requestQueueOf) : grant.queue;
  try {
    for (const queue of [of === 'queue' ? grant.name : [], queues ?? [], grant.parent ?? []].flat())
      checkQueueName(queue);
    return topicProblem(grant);
  } catch (error) {
    return (error as Error).message;
  }
}

export const identityOf = ({
  permission,
  operation,
  resource,
  pattern,
  name,
  keys = '',
  host,
}: AclEntry): string => JSON.stringify([permission, operation, resource, pattern, name, keys, host]);

const distinct = (entries: readonly AclEntry[]): AclEntry[] => [
  ...new Map(entries.map((entry) => [identityOf(entry), entry])).values(),
];

/** Returns the allow entries of a grant. */
export function entriesOf(principal: string, grant: Grant): AclEntry[] {
  const { permissions }: Role = ROLES[grant.role];
  // A permission for some calls counts only beside this entry, so that Kafka's tools can see it and end it.
  const described = callPermissionsOf(storedGrantOf(grant)).flatMap(({ resource, name }) =>
    on(resource)(['describe'], [name]),
  );
  return distinct(
    [...permissions(grant.name, grant), ...described].map((each) => ({
      permission: 'allow',
      principal,
      ...each,
      host: WILDCARD,
    })),
  );
}

/** Returns the marker of a grant (`protocol/access/roles.ts`). */
export const recordOf = (principal: string, grant: Grant): AclEntry => ({
  permission: 'deny',
  principal,
  operation: 'describe',
  resource: 'transactionalId',
  name: markerNameOf(storedGrantOf(grant)),
  pattern: 'literal',
  host: WILDCARD,
});

/** Returns the grant that an entry records, if it records one of a known role. */
export function grantIn({ resource, name: text }: AclEntry): Grant | undefined {
  const stored = resource === 'transactionalId' && parseMarkerName(text);
  if (!stored || !Object.hasOwn(ROLES, stored.role)) return undefined;
  const { role, name } = stored;
  const fields = new URLSearchParams(stored.options);
  const lists = LIST_OPTIONS.filter((option) => fields.has(option)).map((option) => [
    option,
    fields.getAll(option),
  ]);
  const flags = FLAG_OPTIONS.filter((option) => fields.has(option)).map((option) => [option, true]);
  return { role, name, ...Object.fromEntries([...lists, ...flags]) };
}

export interface Revocation {
  /** The entries that record the role. There are none if the principal does not have it. */
  readonly records: readonly AclEntry[];
  readonly removed: readonly AclEntry[];
  /** The entries of the role that stay, and the other grants that need them. */
  readonly kept: readonly AclEntry[];
  readonly keptFor: readonly Grant[];
}

/** Plans the removal of a role, with whichever options it was granted. `stored` has all entries of the principal. */
export function revocationOf(stored: readonly AclEntry[], role: RoleName, name: string): Revocation {
  const held = stored.flatMap((record) => {
    const grant = grantIn(record);
    return grant
      ? [{ record, grant, needs: new Set(entriesOf(record.principal, grant).map(identityOf)) }]
      : [];
  });
  const revoked = held.filter(({ grant }) => grant.role === role && grant.name === name);
  const others = held.filter((each) => !revoked.includes(each));
  const isNeededBy = (grants: typeof held, entry: AclEntry) =>
    grants.some(({ needs }) => needs.has(identityOf(entry)));
  const own = stored.filter((entry) => isNeededBy(revoked, entry));
  return {
    records: revoked.map(({ record }) => record),
    removed: own.filter((entry) => !isNeededBy(others, entry)),
    kept: own.filter((entry) => isNeededBy(others, entry)),
    keptFor: others
      .filter((other) => own.some((entry) => isNeededBy([other], entry)))
      .map(({ grant }) => grant),
  };
}
