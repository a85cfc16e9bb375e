/** Builds requests for any API from its declaration, aimed at records that exist. */

import * as fc from 'fast-check';
import { RAFT_APIS } from '../../../../src/core/cluster/raft/wire.ts';
import type { AnyApi } from '../../../../src/core/protocol/api.ts';
import { ApiVersions } from '../../../../src/core/protocol/messages/api-versions.ts';
import { FROM } from '../../../../src/core/protocol/messages/subscribe.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import type { Schema } from '../../../../src/core/protocol/schema.ts';
import type { Draw } from '../../../fuzz/harness/draw.ts';
import { EXISTING } from '../../../fuzz/harness/target.ts';
import { SERVED_APIS } from '../../../support/served-apis.ts';
import { anyValue } from '../../protocol/support/arbitrary.ts';
import type { Aim } from './world.ts';

export const APIS = [ApiVersions, ...SERVED_APIS.map(({ api }) => api), ...RAFT_APIS] as AnyApi[];

/** Returns whether a message has a field that can hold arbitrary bytes. */
export function carriesBytes({ shape }: Schema<unknown>): boolean {
  if (shape.kind === 'struct') return shape.fields.some(([, field]) => carriesBytes(field));
  return shape.kind === 'array'
    ? carriesBytes(shape.element)
    : shape.kind === 'bytes' || shape.kind === 'records';
}

/** Values for numeric fields, by field name. The first is that of an ordinary request. */
const NUMBERS: readonly (readonly [RegExp, readonly number[]])[] = [
  [/^maxWaitMs$/, [10]],
  [/^minBytes$/, [1]],
  [/imeoutMs$/, [100]],
  [/[bB]ytes(Max)?$/, [1_000_000, 1]],
  [/^maxRecords$|^batchSize$|Limit$/, [1000, 1]],
  [/^(shareSession|member|last)Epoch$/, [0, 1]],
  [/^replicaId$/, [-1, 2]],
  [/Epoch$|^after|^timestamp$|^producerId$/, [-1, 0]],
  [/^from$/, [FROM.earliest, FROM.latest, FROM.listedOnly, 0]],
  [/^endOffset$/, [1, 2]],
  [/[oO]ffset$/, [0, 1, 5, -1]],
  [/^last$/, [0, 1, 100]],
  [/^acks$/, [-1, 1]],
  [/^resourceType/, [2, 4]],
];
const EMPTY_LISTS = /^(forgottenTopicsData|acknowledgementBatches)$/;

let subscriptions = 0;

/** Returns an ordinary request for the aim. With `vary`, every field that the aim does not determine is drawn. */
export function aimedRequest(api: AnyApi, aim: Aim, vary?: Draw): unknown {
  const choose = <T>(values: readonly T[]) => (vary && vary.float() < 0.4 ? vary.pick(values) : values[0]);
  const valueFor = ({ shape, marks }: Schema<unknown>, name: string): unknown => {
    if (marks.nullable && choose([false, true])) return null;
    switch (shape.kind) {
      case 'struct':
        return Object.fromEntries(shape.fields.map(([key, field]) => [key, valueFor(field, key)]));
      case 'array': {
        const filter = { keys: aim.keys, keyPrefixes: aim.prefixes }[name];
        if (filter && shape.element.shape.kind === 'bytes') return filter.map((key) => Buffer.from(key));
        const isEmpty = choose([EMPTY_LISTS.test(name), !EMPTY_LISTS.test(name)]);
        return isEmpty ? [] : [valueFor(shape.element, name)];
      }
      case 'string':
        if (name === 'memberId') return aim.user;
        if (name.startsWith('group')) return EXISTING.group;
        return /ransactionalIds?$/.test(name)
          ? choose([marks.nullable ? null : 'own', 'backend'])
          : aim.topic;
      case 'uuid':
        return aim.topicId;
      case 'bytes':
        return Buffer.from(aim.keys[0] ?? '');
      case 'records':
        return [batchOf(aim.keys[0])];
      case 'bool':
        return choose([false, true]);
      default:
        if (name === 'subscriptionId') return ++subscriptions;
        if (/^(partition(s|Index(es)?)?|index)$/.test(name)) return aim.partition;
        if (marks.default === -1 && name.startsWith('expected')) return -1;
        return choose(NUMBERS.find(([pattern]) => pattern.test(name))?.[1] ?? [marks.default ?? 0, 1]);
    }
  };
  return valueFor(api.request, '');
}

/** Combinations of fields that select another path in a handler, and that are too rare among drawn values. */
export const VARIANTS: Readonly<Record<string, readonly object[]>> = {
  Subscribe: [
    { partitions: [], isTable: true },
    { partitions: [], from: FROM.latest, last: 100 },
  ],
  ListShareKeys: [{ groupId: 'fair', topic: 'fair', partition: 0, keysMax: 100, hashes: [] }],
  LookupKeys: [
    { partitions: [], isBackward: true, newestOnly: true },
    // This is how a node asks a leader, which then applies no ACLs.
    {
      partitions: [0, 1, 2].map((partition) => ({
        partition,
        currentLeaderEpoch: 0,
        offset: -1,
        leaderEpoch: -1,
      })),
    },
  ],
  ListDelayedRecords: [
    {
      schedules: false,
      afterDueMs: -1,
      afterOffset: -1,
      retries: false,
      ids: undefined,
      id: undefined,
      limit: 0,
    },
  ],
  Fetch: [{ replicaState: { replicaId: 2, replicaEpoch: -1 } }],
};

export function batchOf(key = ''): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
  builder.tryAppend({ timestamp: Date.now(), key: Buffer.from(key), value: new Uint8Array(1) });
  return builder.build();
}

/** Returns a request with arbitrary values, except those that would delay or suppress its response. */
export async function arbitraryRequest(api: AnyApi, draw: Draw): Promise<unknown> {
  const [request] = await fc.sample(anyValue(api.request), { seed: draw.below(2 ** 31), numRuns: 1 });
  const prompt = Object.keys(request as object).filter((name) => /^(maxWaitMs|acks)$|imeoutMs$/.test(name));
  return { ...(request as object), ...Object.fromEntries(prompt.map((name) => [name, 1])) };
}
