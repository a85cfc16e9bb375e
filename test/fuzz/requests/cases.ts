/**
 * Draws expensive requests from the declarations of the APIs: long strings, long and repeated lists, and lists that
 * are long at several depths. Everything else is plausible, so that a request gets past the first checks of its handler.
 */
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { encodeKafkaRequest } from '../../../src/core/protocol/encoding/kafka-codec.ts';
import type { Schema } from '../../../src/core/protocol/schema.ts';
import { type Draw, LONG_STRINGS } from '../harness/draw.ts';
import { EXISTING } from '../harness/target.ts';

interface Request {
  readonly description: string;
  readonly encoding: 'kafka' | 'websocket';
  readonly kafkaVersion: number | undefined;
  readonly parts: readonly Uint8Array[];
  /** The total number of items in all lists of the request. */
  readonly entries: number;
}

interface Environment {
  readonly topicId: string;
  /** A valid record batch. */
  readonly batch: Uint8Array;
  /** Draws WebSocket requests in which some numbers and strings are at the edges of their types. */
  readonly isExtreme?: boolean;
}

const STRING_BYTES_MAX = 2_000_000;
const INTEGER_MAX: Readonly<Record<string, number>> = {
  int8: 2 ** 7 - 1,
  int16: 2 ** 15 - 1,
  int32: 2 ** 31 - 1,
  int64: Number.MAX_SAFE_INTEGER,
};

/** Realistic values for fields, by field name. */
const PLAUSIBLE: readonly (readonly [RegExp, readonly unknown[]])[] = [
  [/^maxWaitMs$/, [0]],
  [/^replicaId$/, [-1]],
  [/^acks$/, [1]],
  [/imeoutMs$/, [10_000]],
  [/^sessionId$|^memberEpoch$|^keyType$/, [0]],
  [/^sessionEpoch$|^generationId|^currentLeaderEpoch$|^lastFetchedEpoch$|^timestamp$/, [-1, -1, 0]],
  [/[mM]axBytes$|^responsePartitionLimit$/, [1_000_000]],
  [/^resourceType(Filter)?$/, [2, 2, 2, 4]],
  [/[pP]atternType(Filter)?$|^operation$|^permissionType$/, [3, 3, 2, 1]],
  [/^numPartitions$|^replicationFactor$/, [-1, 1]],
  [/^(brokerIds|replicas|mechanism)$/, [1]],
  [/^iterations$/, [4096]],
  [/^(groupId|groupIds|groups|groupsNames|coordinatorKeys)$/, [EXISTING.group, 'new-group']],
  [/ransactionalIds?$/, [EXISTING.transactionalId]],
  [/^principal/, ['User:alice']],
  [/^host/, ['*']],
  [/^protocolType$/, ['consumer']],
  [/^serverAssignor$/, ['uniform']],
  [/^entityType$/, ['user']],
];
const PLAUSIBLE_IN_LISTS: Readonly<Record<string, readonly unknown[]>> = {
  'configs.name': ['cleanup.policy', 'retention.ms'],
  'configs.value': ['delete', '1000'],
  'ops.key': ['producer_byte_rate'],
};

const fields = new Map<string, { readonly name: string; readonly known: readonly unknown[] | undefined }>();

/** The name of the field at a path, and its plausible values. */
function fieldAt(path: string) {
  let field = fields.get(path);
  if (!field) {
    const names = path.replaceAll('[]', '').split('.');
    const name = names.at(-1) ?? '';
    const known =
      PLAUSIBLE_IN_LISTS[names.slice(-2).join('.')] ?? PLAUSIBLE.find(([pattern]) => pattern.test(name))?.[1];
    field = { name, known };
    fields.set(path, field);
  }
  return field;
}

/** The paths of all lists and of all strings that a request has in this version. */
function pathsIn(schema: Schema<unknown>, version: number | undefined, path = ''): [string, string][] {
  const { shape, marks } = schema;
  if (version !== undefined && (version < marks.since || version > marks.until)) return [];
  if (shape.kind === 'struct')
    return shape.fields.flatMap(([name, field]) => pathsIn(field, version, `${path}.${name}`));
  if (shape.kind === 'array') return [[path, 'list'], ...pathsIn(shape.element, version, `${path}[]`)];
  return shape.kind === 'string' || shape.kind === 'bytes' ? [[path, 'string']] : [];
}

/** Draws a request with up to about `size` entries. */
export function requestOf(api: AnyApi, random: Draw, size: number, environment: Environment): Request {
  const { topicId, batch, isExtreme } = environment;
  const [min = 0, max = 0] = api.kafka?.served ?? [];
  const version =
    !isExtreme && api.kafka && random.float() < 0.7
      ? random.pick([max, min + Math.floor(random.float() * (max - min + 1))])
      : undefined;
  const paths = pathsIn(api.request, version);
  const [lists = [], strings = []] = ['list', 'string'].map((kind) =>
    paths.filter((each) => each[1] === kind).map(([path]) => path),
  );
  const long = [
    ...new Set(Array.from({ length: random.pick([1, 1, 2, 3]) }, () => random.pick(lists))),
  ].filter(Boolean);
  // Nested lists divide the entry budget, while sibling lists each get all of it.
  const isNested = (a: string, b: string) => a.startsWith(`${b}[]`) || b.startsWith(`${a}[]`);
  const lengthOf = (path: string) =>
    long.includes(path)
      ? Math.floor(size ** (1 / (1 + long.filter((other) => isNested(path, other)).length)))
      : 1;
  const counted = new Set(long.filter(() => random.float() < 0.5));
  const longString = lists.length === 0 || random.float() < 0.4 ? random.pick(strings) : undefined;
  const [style, longText] = random.entry(LONG_STRINGS);
  const copies = long
    .filter((path) => longString?.startsWith(`${path}[]`))
    .reduce((n, path) => n * lengthOf(path), 1);
  const longLength = Math.floor(Math.min(random.pick([240, 9000, 32_000]), STRING_BYTES_MAX / copies));
  const usesIds = version === undefined ? random.float() < 0.3 : true;

  // All items of a list use the same values, as in a request crafted to hit one expensive path.
  const choices = new Map<string, unknown>();
  const choose = (path: string, values: readonly unknown[]) => {
    if (!choices.has(path)) choices.set(path, random.pick(values));
    return choices.get(path);
  };
  const wanted = longString ? [...long, longString] : long;
  let entries = 0;
  /** Generates a value. `index` is the position in the innermost list whose items differ. */
  const draw = ({ shape, marks }: Schema<unknown>, path: string, index?: number): unknown => {
    const { name, known } = fieldAt(path);
    const isWanted = wanted.some((each) => each.startsWith(path));
    const mayBeNull = marks.nullable && !isWanted && name !== 'name' && name !== 'value';
    if (mayBeNull && choose(`${path}?`, [true, true, false])) return null;
    const plausible = (type: string, others: readonly unknown[]) =>
      choose(path, known?.every((value) => typeof value === type) ? known : others);
    if (isExtreme && random.float() < 0.2) {
      const max = INTEGER_MAX[shape.kind];
      if (max) return random.pick([-max, -2, -1, 0, 1, 2, 3, max - 1, max]);
      if (shape.kind === 'string') return random.pick(['', '-1', '__proto__']).slice(0, shape.bytesMax);
    }
    switch (shape.kind) {
      case 'struct':
        return Object.fromEntries(
          shape.fields.map(([key, field]) => [key, draw(field, `${path}.${key}`, index)]),
        );
      case 'array': {
        const length = isWanted || choose(`${path}#`, [true, true, false]) ? lengthOf(path) : 0;
        entries += length;
        return Array.from({ length: Math.min(length, shape.lengthMax) }, (_, at) =>
          draw(
            shape.element,
            `${path}[]`,
            counted.has(path) ? at : choose(`${path}^`, [true, false]) ? index : undefined,
          ),
        );
      }
      case 'string': {
        const text = path === longString ? longText(longLength) : plausible('string', [EXISTING.topic]);
        const differs = index !== undefined && choose(`${path}+`, known ? [true, false] : [true]);
        return `${text}${differs ? index : ''}`.slice(0, shape.bytesMax);
      }
      case 'bytes':
        return new Uint8Array(Math.min(path === longString ? longLength : 16, shape.bytesMax));
      case 'records':
        return [batch];
      case 'uuid':
        return name === 'topicId' && usesIds ? topicId : ZERO_UUID;
      case 'bool':
        return choose(path, [true, false]);
      default: {
        const isCounter = index !== undefined && !known && choose(`${path}+`, [true, true, false]);
        const range = { int8: 100, int16: 30_000, uint16: 30_000 }[shape.kind as string] ?? 2 ** 31;
        return isCounter ? index % range : plausible('number', [0, 0, 1]);
      }
    }
  };
  const request = draw(api.request, '');
  const parts =
    version === undefined
      ? encodeRequest(api, api.maxVersion, 1, 'fuzzer', request)
      : encodeKafkaRequest(api, version, 1, 'fuzzer', request);
  const traits = [
    ...long.map((path) => `${lengthOf(path)} ${counted.has(path) ? 'different' : 'equal'} ${path}`),
    ...(longString ? [`${longLength} ${style} in ${longString}`] : []),
  ];
  return {
    description: `${version === undefined ? 'over WebSocket' : `v${version}`}: ${traits.join(', ')}`,
    encoding: version === undefined ? 'websocket' : 'kafka',
    kafkaVersion: version,
    parts,
    entries,
  };
}
