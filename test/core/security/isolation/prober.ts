/** One user, who sends requests to every API and route and keeps all that comes back. */
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { finished } from 'node:stream/promises';
import { createBrotliDecompress, createUnzip } from 'node:zlib';
import { expect } from 'vitest';
import type { AnyApi } from '../../../../src/core/protocol/api.ts';
import type { CompressionName } from '../../../../src/core/protocol/codecs/compression.ts';
import { decodeResponseHeader } from '../../../../src/core/protocol/encoding/codec.ts';
import { partitionOfKey } from '../../../../src/core/protocol/keys/murmur2.ts';
import {
  GrantCredit,
  PUSH_CORRELATION_ID,
  Subscribe,
  Unsubscribe,
} from '../../../../src/core/protocol/messages/subscribe.ts';
import { EVENTS_TYPE } from '../../../../src/http/events.ts';
import { PARAMETERS } from '../../../../src/http/openapi-components.ts';
import type { Operation } from '../../../../src/http/operations.ts';
import { Draw } from '../../../fuzz/harness/draw.ts';
import { EXISTING } from '../../../fuzz/harness/target.ts';
import { bodyOf, plausible, type Schema } from '../../../fuzz/http/bodies.ts';
import { requestOf } from '../../../fuzz/requests/cases.ts';
import { type Encoded, encode, RawClient, webSocketFrame } from '../../server/support/raw-client.ts';
import { aimedRequest, arbitraryRequest, batchOf, VARIANTS } from './api-requests.ts';
import { Transcript } from './transcript.ts';
import { type Aim, filtersOf, PARTITIONS, SEED, TOPICS, type World } from './world.ts';

const WITHOUT_RESPONSE: readonly unknown[] = [GrantCredit, Unsubscribe];
const STORED_SCHEMA = { subject: EXISTING.topic, id: 1, schemaType: 'AVRO', schema: '"string"' };

interface HttpCall {
  readonly source: string;
  readonly url: string;
  readonly method: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
}

let liveWrites = 0;

export class Prober {
  readonly transcript = new Transcript();
  /** The HTTP operations and routes that responded with success at least once. */
  readonly served = new Set<string>();
  readonly #world: World;
  readonly #user: string;
  readonly #token: string;
  readonly #draw = new Draw(SEED);
  readonly #connections = new Map<string, RawClient>();
  readonly #streams: ClientRequest[] = [];
  /** The API of the request in progress on each listener. */
  readonly #asked = new Map<string, string>();

  constructor(world: World, user: string, token: string) {
    this.#world = world;
    this.#user = user;
    this.#token = token;
  }

  /** Returns every combination of a topic and a filter, or only of the first `filters`. */
  aims(topics: readonly string[] = TOPICS, filters?: number): Aim[] {
    return topics.flatMap((topic) =>
      filtersOf(this.#user)
        .slice(0, filters)
        .map((filter) => ({
          ...filter,
          user: this.#user,
          topic,
          topicId: this.#world.topicId(topic),
          partition: 0,
        })),
    );
  }

  /** Sends ordinary, varied and random requests, and one in each Kafka version, to random listeners. */
  async probeApi(api: AnyApi): Promise<void> {
    const draw = this.#draw;
    const aims = this.aims();
    const aim = () => ({ ...draw.pick(aims), partition: draw.below(PARTITIONS) });
    const [min = 0, max = -1] = api.kafka?.served ?? [];
    await this.callEveryNode(api, aimedRequest(api, aim()));
    await this.#send(encode(api, [aimedRequest(api, aim())], { clientId: 'node-2' }));
    await this.#send(encode(api, [aimedRequest(api, aim(), draw)]));
    await this.#send(encode(api, [await arbitraryRequest(api, draw)]));
    for (let kafkaVersion = min; kafkaVersion <= max; kafkaVersion++)
      await this.#send(encode(api, [aimedRequest(api, aim())], { kafkaVersion }));
    const { encoding, parts, kafkaVersion } = requestOf(api, draw, 5, {
      topicId: this.#world.topicId(EXISTING.topic),
      batch: batchOf(`${this.#user}/1`),
    });
    const bytes = Buffer.concat(encoding === 'kafka' ? parts : webSocketFrame(parts));
    await this.#send({ api, kafkaVersion, bytes, responses: 1 });
  }

  /** Sends each aim to every listener, its variants to every node, and a random variation to a random listener. */
  async aimApi(api: AnyApi, aims: readonly Aim[]): Promise<void> {
    const hasFilter =
      api.request.shape.kind === 'struct' && api.request.shape.fields.some(([name]) => name === 'keys');
    const listeners = this.#world.listeners.filter((url) => api.kafka || !url.startsWith('kafka'));
    for (const aim of aims.filter(({ keys, prefixes }) => hasFilter || keys.length + prefixes.length === 0)) {
      await Promise.all(listeners.map((url) => this.call(api, aimedRequest(api, aim), url)));
      const partition = this.#draw.below(PARTITIONS);
      await this.#send(encode(api, [aimedRequest(api, { ...aim, partition }, this.#draw)]));
      for (const fields of VARIANTS[api.name] ?? []) {
        const request = { ...(aimedRequest(api, aim) as object), ...fields };
        const encoded = encode(api, [request], { clientId: this.#draw.pick(['raw', 'node-2']) });
        await Promise.all(this.#world.cluster.nodes.map(({ url }) => this.#send(encoded, url)));
      }
    }
  }

  /** Reaches the leader or coordinator, whichever node that is. */
  async callEveryNode(api: AnyApi, request: unknown): Promise<void> {
    await Promise.all(this.#world.cluster.nodes.map(({ url }) => this.call(api, request, url)));
  }

  call(api: AnyApi, request: unknown, url: string): Promise<unknown> {
    const kafkaVersion = url.startsWith('kafka') ? api.kafka?.served[1] : undefined;
    return this.#send(encode(api, [request], { kafkaVersion }), url);
  }

  /** Sends each aim to a random node: a read once plainly and once with random parameters, a write with several bodies. */
  async probeOperation(operation: Operation, aims: readonly Aim[]): Promise<void> {
    const draw = this.#draw;
    for (const aim of aims) {
      const origin = draw.pick(this.#origins);
      const call = { source: operation.id, method: operation.method, url: origin + pathOf(operation, aim) };
      if (!operation.request) await this.http(call);
      const varied = { ...call, url: origin + pathOf(operation, aim, draw) };
      if (!operation.request) await this.http(varied);
      else {
        const [mediaType, schema] = draw.entry(operation.request);
        const options = { mediaType, stored: STORED_SCHEMA, size: 3, isPlain: draw.float() < 0.5 };
        const headers = { 'content-type': mediaType, 'idempotency-key': `${draw.below(3)}` };
        await this.http({ ...varied, headers, body: bodyOf(schema as Schema, draw, options).text });
        if (aim.keys[0]) await this.http({ ...call, ...validWrite(operation, aim.keys[0]) });
      }
    }
  }

  /** Requests every route outside the HTTP API on every HTTP port of the first node. */
  async probeRoutes(): Promise<void> {
    const { routes, httpPorts } = this.#world;
    const [main = '', additional = ''] = this.#origins;
    const origins = [
      main,
      `${main}/registry`,
      additional,
      ...httpPorts.map((port) => `http://127.0.0.1:${port}`),
    ];
    const names = [EXISTING.topic, 'latest', '1', `${this.#user}%2F..%2Fada%2Fknown`, '..%2F..%2Flog'];
    for (const { method, path } of [...routes, { method: 'GET', path: '/v1/openapi.json' }]) {
      const plain = path.replace(/:(id|version)\b/g, '1').replace(/:\w+/g, EXISTING.topic);
      const body = /^P/.test(method) ? JSON.stringify({ schema: STORED_SCHEMA.schema }) : undefined;
      const send = (origin: string, filled: string) =>
        this.http({ source: `${method} ${path}`, method, url: origin + filled, body });
      await Promise.all(origins.map((origin) => send(origin, plain)));
      await send(
        this.#draw.pick(origins.slice(0, 2)),
        path.replace(/:\w+/g, () => this.#draw.pick(names)),
      );
    }
  }

  /** Writes new records, and waits until they have reached the subscriptions and event streams that are open. */
  async receiveLive(compression: CompressionName): Promise<void> {
    const value = `live record ${++liveWrites} for the user`;
    await this.#world.writeMixed(value, compression);
    await expect
      .poll(() => this.transcript.sourcesOf(value))
      .toEqual(expect.arrayContaining(['Subscribe', 'followEvents']));
  }

  /** Resolves when the response is complete, or has started if it is an event stream. */
  async http({ source, url, method, headers, body }: HttpCall): Promise<{ status: number; text: string }> {
    const authorization = `Bearer ${this.#token}`;
    const outgoing = request(url, {
      method,
      headers: { authorization, 'accept-encoding': 'gzip, br', ...headers },
    });
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      outgoing.on('response', resolve).on('error', reject).end(body),
    );
    const { statusCode: status = 0, statusMessage = '', rawHeaders } = response;
    if (status < 300) this.served.add(source);
    this.transcript.add(source, Buffer.from([statusMessage, ...rawHeaders].join('\n')));
    const parts = this.transcript.add(source, Buffer.alloc(0));
    const encoding = response.headers['content-encoding'];
    const decompressor = encoding === 'br' ? createBrotliDecompress : createUnzip;
    const content = encoding === undefined ? response : response.pipe(decompressor());
    response.on('error', () => {});
    content.on('data', (chunk: Buffer) => parts.push(chunk));
    if (response.headers['content-type'] === EVENTS_TYPE) this.#streams.push(outgoing);
    else await finished(content);
    return { status, text: Buffer.concat(parts).toString() };
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections.values()) connection.close();
    for (const stream of this.#streams) stream.destroy();
  }

  get #origins(): string[] {
    return this.#world.listeners
      .filter((url) => url.startsWith('ws'))
      .map((url) => url.replace('ws', 'http'));
  }

  async #send(encoded: Encoded, chosenUrl?: string): Promise<unknown> {
    const { api, kafkaVersion } = encoded;
    const candidates = this.#world.listeners.filter(
      (each) => each.startsWith('ws') === (kafkaVersion === undefined),
    );
    const url = chosenUrl ?? this.#draw.pick(candidates);
    const connection = await this.#connectionTo(url);
    this.#asked.set(url, api.name);
    let response: unknown;
    await connection.exchange({ ...encoded, responses: WITHOUT_RESPONSE.includes(api) ? 0 : 1 }, (each) => {
      response = each;
    });
    // Later requests must not meet a connection whose authentication is half done.
    if (api.name.startsWith('Sasl')) {
      connection.close();
      await connection.closed;
    }
    return response;
  }

  async #connectionTo(url: string): Promise<RawClient> {
    const known = this.#connections.get(url);
    if (known && !known.isClosed) return known;
    const onMessage = (message: Uint8Array) => {
      const isPush =
        url.startsWith('ws') && decodeResponseHeader([message]).correlationId === PUSH_CORRELATION_ID;
      this.transcript.add(isPush ? Subscribe.name : (this.#asked.get(url) ?? 'authentication'), message);
    };
    const connection = await RawClient.open(url, { onMessage });
    expect(await connection.authenticate(this.#token)).toBeUndefined();
    this.#connections.set(url, connection);
    return connection;
  }
}

/** Returns the path and query of an ordinary request for the aim. With `vary`, further parameters are drawn. */
export function pathOf({ path, query = [], method }: Operation, aim: Aim, vary?: Draw): string {
  const { topic, topicId, keys, prefixes } = aim;
  const inPath: Record<string, string> = {
    topic,
    queue: topic,
    cluster: 'any',
    partition: `${partitionOfKey(Buffer.from(keys[0] ?? ''), PARTITIONS)}`,
    key: keys.at(-1) ?? 'none',
  };
  const aimed: Record<string, readonly string[]> = {
    key: method === 'GET' ? keys : keys.slice(0, 1),
    keyPrefix: prefixes,
    from: [vary?.pick(['earliest', 'latest', '1970-01-01T00:00:00Z']) ?? 'earliest'],
  };
  const parameters = new URLSearchParams();
  for (const name of query) {
    const schema = PARAMETERS[name] as Schema;
    const drawn = () =>
      name === 'cursor'
        ? `${topicId}~0.0.-1~1.1.-1~2.0.0`
        : (schema.enum && vary?.pick(schema.enum)) || plausible(name, schema, STORED_SCHEMA);
    for (const value of aimed[name] ?? (vary && vary.float() < 0.25 ? [drawn()] : []))
      parameters.append(name, `${value}`);
  }
  const filled = path.replace(/\{(\w+)\}/g, (_, name: string) =>
    encodeURIComponent(inPath[name] ?? expect.unreachable(`add a value for {${name}} of ${path}`)),
  );
  return `${filled}?${parameters}`;
}

function validWrite({ id }: Operation, key: string): Pick<HttpCall, 'headers' | 'body'> {
  const v2 = { records: [{ key: btoa(key), value: '' }] };
  const v3 = { key: { type: 'STRING', data: key }, value: { type: 'STRING', data: '' } };
  const body = {
    produceV2: v2,
    produceToPartitionV2: v2,
    produceV3: v3,
    produceBatchV3: { entries: [{ id: '1', ...v3 }] },
  }[id];
  const type = body === v2 ? 'application/vnd.kafka.binary.v2+json' : 'application/json';
  return { headers: { 'content-type': type }, body: JSON.stringify(body ?? { key, value: 0 }) };
}
