/** The operations of the HTTP API. Routing, the check of query parameters and the OpenAPI document use this list. */

import type { HttpResponse } from '../core/platform/ports.ts';
import type { CallAction } from '../core/protocol/access/action.ts';
import { BYTES_TYPE, JSON_TYPE, LINES_TYPES } from './body.ts';
import { EVENTS_TYPE, followEvents } from './events.ts';
import type { Call } from './host.ts';
import { addJobs } from './jobs.ts';
import { getHistory, getLatest } from './lookups.ts';
import { oneOrMany, type ParameterName, ref } from './openapi-components.ts';
import { produceRecords, produceValues, type Services } from './produce.ts';
import { readRecords } from './read.ts';
import { produceV2, V2_REQUEST_TYPES, V2_TYPE } from './rest-proxy/v2.ts';
import { listClustersV3, produceBatchV3, produceV3 } from './rest-proxy/v3.ts';
import { produceWebhook } from './webhooks.ts';

/** JSON Schemas by media type. */
type Content = Readonly<Record<string, object>>;

export interface Operation {
  readonly id: string;
  readonly method: 'GET' | 'POST';
  readonly path: string;
  /** An operation with another action would need an audit line. */
  readonly action: Extract<CallAction, 'add' | 'view'>;
  /**
   * The permission that the caller needs on the topic or queue in the path, for at least some keys. It is checked
   * before `handle` runs. The keys, schemas and further topics that a request names are checked as they are read.
   */
  readonly access: 'read' | 'write' | 'authenticated';
  readonly summary: string;
  readonly query?: readonly ParameterName[];
  readonly request?: Content;
  readonly status?: number;
  readonly response: Content;
  handle(call: Call, services: Services): Promise<HttpResponse>;
}

const forTypes = (types: readonly string[], schema: object): Content =>
  Object.fromEntries(types.map((type) => [type, schema]));

const LINES = forTypes(LINES_TYPES, { type: 'string', description: 'One JSON value per line.' });
const VALUE_SCHEMA = ['schema', 'schemaId', 'message'] as const;
const SCHEMAS = [...VALUE_SCHEMA, 'keySchema', 'keySchemaId', 'keyMessage'] as const;
const LOOKUP = ['key', 'keyBase64', 'format', 'isolation'] as const;
const READING = ['from', 'last', 'partition', 'offset', 'cursor', 'keyPrefix', ...LOOKUP] as const;
const V2 = {
  method: 'POST',
  action: 'add',
  access: 'write',
  request: forTypes(V2_REQUEST_TYPES, ref('V2Request')),
  response: forTypes([V2_TYPE, JSON_TYPE], ref('V2Response')),
  handle: produceV2,
} as const;

export const OPERATIONS: readonly Operation[] = [
  {
    id: 'produceRecords',
    method: 'POST',
    path: '/v1/topics/{topic}/records',
    action: 'add',
    access: 'write',
    summary: 'Produce records with keys, values and headers',
    query: SCHEMAS,
    request: { [JSON_TYPE]: oneOrMany('NewRecord'), ...LINES },
    response: { [JSON_TYPE]: ref('Produced') },
    handle: produceRecords,
  },
  {
    id: 'produceValues',
    method: 'POST',
    path: '/v1/topics/{topic}/values',
    action: 'add',
    access: 'write',
    summary: 'Produce the body as one value, or each line as a value',
    query: ['key', 'keyField', 'partition', ...SCHEMAS],
    request: { [JSON_TYPE]: {}, ...LINES, [BYTES_TYPE]: {} },
    response: { [JSON_TYPE]: ref('Produced') },
    handle: produceValues,
  },
  {
    id: 'produceWebhook',
    method: 'POST',
    path: '/v1/topics/{topic}/webhook',
    action: 'add',
    access: 'write',
    summary: 'Produce the exact bytes of the body, with some of the request headers',
    query: ['key', 'keyHeader', 'header', 'partition', 'credentials'],
    request: { '*/*': {} },
    response: { [JSON_TYPE]: ref('Produced') },
    handle: produceWebhook,
  },
  {
    id: 'getLatest',
    method: 'GET',
    path: '/v1/topics/{topic}/latest',
    action: 'view',
    access: 'read',
    summary: 'Get the latest record of a key',
    query: LOOKUP,
    response: { [JSON_TYPE]: ref('Record') },
    handle: getLatest,
  },
  {
    id: 'getHistory',
    method: 'GET',
    path: '/v1/topics/{topic}/history',
    action: 'view',
    access: 'read',
    summary: 'Get the last records of a key, oldest first',
    query: [...LOOKUP, 'last'],
    response: { [JSON_TYPE]: ref('History') },
    handle: getHistory,
  },
  {
    id: 'readRecords',
    method: 'GET',
    path: '/v1/topics/{topic}/records',
    action: 'view',
    access: 'read',
    summary: 'Read a range of records, or wait for new ones',
    query: [...READING, 'endOffset', 'limit', 'waitMs'],
    response: { [JSON_TYPE]: ref('Page') },
    handle: readRecords,
  },
  {
    id: 'followEvents',
    method: 'GET',
    path: '/v1/topics/{topic}/events',
    action: 'view',
    access: 'read',
    summary: 'Follow a topic with Server-Sent Events',
    query: [...READING, 'positions'],
    response: {
      [EVENTS_TYPE]: {
        type: 'string',
        description:
          'A message event has a Record as its data and a cursor as its id. A failure event has an Error and ends the stream. A position event has a cursor.',
      },
    },
    handle: followEvents,
  },
  {
    id: 'addJobs',
    method: 'POST',
    path: '/v1/queues/{queue}/jobs',
    action: 'add',
    access: 'write',
    summary: 'Add jobs to a queue',
    query: VALUE_SCHEMA,
    request: { [JSON_TYPE]: oneOrMany('NewJob'), ...LINES },
    response: { [JSON_TYPE]: ref('AddedJobs') },
    handle: addJobs,
  },
  { ...V2, id: 'produceV2', path: '/topics/{topic}', summary: 'REST Proxy v2: produce to a topic' },
  {
    ...V2,
    id: 'produceToPartitionV2',
    path: '/topics/{topic}/partitions/{partition}',
    summary: 'REST Proxy v2: produce to a partition',
  },
  {
    id: 'listClustersV3',
    method: 'GET',
    path: '/v3/clusters',
    action: 'view',
    access: 'authenticated',
    summary: 'REST Proxy v3: get the cluster id',
    response: { [JSON_TYPE]: ref('V3Clusters') },
    handle: listClustersV3,
  },
  {
    id: 'produceV3',
    method: 'POST',
    path: '/v3/clusters/{cluster}/topics/{topic}/records',
    action: 'add',
    access: 'write',
    summary: 'REST Proxy v3: produce one record, or a stream of concatenated records',
    request: { [JSON_TYPE]: ref('V3Record') },
    response: { [JSON_TYPE]: ref('V3Report') },
    handle: produceV3,
  },
  {
    id: 'produceBatchV3',
    method: 'POST',
    path: '/v3/clusters/{cluster}/topics/{topic}/records:batch',
    action: 'add',
    access: 'write',
    summary: 'REST Proxy v3: produce a batch of records',
    request: { [JSON_TYPE]: ref('V3Batch') },
    status: 207,
    response: { [JSON_TYPE]: ref('V3BatchReport') },
    handle: produceBatchV3,
  },
];

/** The paths outside `/v1` are those of the REST Proxy, and have its error format. */
export const isRestProxyPath = (path: string): boolean => !path.startsWith('/v1');
