/** Sends expensive requests to every operation of the HTTP API, in every media type that its OpenAPI document lists. */
import { JSON_TYPE, LINES_TYPES } from '../../../src/http/body.ts';
import { EVENTS_TYPE } from '../../../src/http/events.ts';
import { openApiDocument } from '../../../src/http/openapi.ts';
import { linear, untilIdle } from '../harness/cost.ts';
import { type Draw, LONG_STRINGS, times } from '../harness/draw.ts';
import type { Fuzzer, Kind, Step } from '../harness/fuzzer.ts';
import { EXISTING, EXPANDED_BYTES_MAX, type Target } from '../harness/target.ts';
import { bodyOf, plausible, type Schema, type StoredSchema } from './bodies.ts';

type Content = Readonly<Record<string, { readonly schema: Schema }>>;

interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly schema: Schema;
}

interface Operation {
  readonly operationId: string;
  readonly parameters: readonly Parameter[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content: Content }>>;
}

interface Route extends Operation {
  readonly method: string;
  readonly path: string;
  readonly mediaType: string;
}

const { paths } = openApiDocument() as { paths: Record<string, Record<string, Operation>> };
const ROUTES = Object.entries(paths).flatMap(([path, methods]) =>
  Object.entries(methods).flatMap(([method, operation]) =>
    Object.keys(operation.requestBody?.content ?? { '': {} }).map(
      (mediaType): Route => ({ ...operation, method: method.toUpperCase(), path, mediaType }),
    ),
  ),
);

/**
 * Each cost is bounded by a constant plus an amount per entry and per byte. The constant covers the data that a read may
 * return. A request with a schema may also use the registry's budget, twice: to look the schema up and to register it.
 */
const RATES = {
  cpuMs: { constant: 750, entries: 0.1, bytes: 0.001, created: 1.5, schemas: 10, workMax: 0.0012 },
  allocatedBytes: {
    constant: 40e6,
    entries: 20_000,
    bytes: 400,
    created: 200_000,
    schemas: 1e6,
    workMax: 600,
  },
  responseBytes: { constant: 0.2e6, entries: 300, bytes: 8, created: 0, schemas: 0, workMax: 0 },
  loggedBytes: { constant: 0.1e6, entries: 0, bytes: 0.1, created: 1500, schemas: 1500, workMax: 0 },
};
const WORK_MAX = 200_000;
/** The different schemas that the default of `limits.requestEntriesMax` allows. */
const SCHEMAS_MAX = 200;
/** The headers of a request, with its path and query, may have 16 KiB. */
const PARAMETER_BYTES = 5000;
/** Writes go to their own topic, so that the cost of a read does not depend on earlier cases. */
const WRITTEN_TOPIC = 'inbox';
const LOOKUP_KEY = 'absent';

const isLookup = ({ operationId }: Route): boolean => /^get(Latest|History)$/.test(operationId);

/** Each accepts an empty `M`, which Avro expands to its default values. */
const STORED = {
  AVRO: JSON.stringify([
    {
      type: 'record',
      name: 'M',
      fields: times(10, (i) => ({ name: `f${i}`, type: 'string', default: 'x'.repeat(500) })),
    },
    { type: 'array', items: 'M' },
  ]),
  JSON: JSON.stringify({ title: 'M', type: 'object', properties: { f0: { type: 'string' } } }),
  PROTOBUF: 'syntax="proto3";message M{string f0=1;}',
};

async function store(target: Target, schemaType: keyof typeof STORED): Promise<StoredSchema> {
  const [subject, schema] = [`stored-${schemaType}`, STORED[schemaType]];
  const path = `/registry/subjects/${subject}/versions`;
  const exchange = target.http({ method: 'POST', path, body: JSON.stringify({ schemaType, schema }) });
  await exchange.ended;
  // A caller without permissions gets no id.
  return { subject, schemaType, schema, id: Number(/"id":(\d+)/.exec(exchange.start)?.[1] ?? 1) };
}

function parametersOf(route: Route, draw: Draw, stored: StoredSchema, isPlain: boolean) {
  const { method, parameters } = route;
  const chosen = new Set(
    times(isPlain || parameters.length === 0 ? 0 : draw.pick([0, 1, 1, 2, 3]), () => draw.pick(parameters)),
  );
  // An odd path mostly ends the request before its body is read.
  for (const each of chosen) if (each.in === 'path' && draw.float() < 0.7) chosen.delete(each);
  const traits: string[] = [];
  const textsOf = (parameter: Parameter): string[] => {
    const { name, schema } = parameter;
    const inPath = { topic: method === 'GET' ? EXISTING.topic : WRITTEN_TOPIC, partition: '0' }[name] ?? name;
    if (!chosen.has(parameter) && name === 'key' && isLookup(route)) return [LOOKUP_KEY];
    if (!chosen.has(parameter)) return parameter.in === 'path' ? [inPath] : [];
    const usual = parameter.in === 'path' ? inPath : plausible(name, schema.items ?? schema, stored);
    const [style, make] = draw.entry(LONG_STRINGS);
    const variants: Record<string, string[]> = {
      usual: [`${usual}`],
      choice: [schema.enum ? draw.pick(schema.enum) : `${usual}`],
      // Percent-encoding triples the size of the other styles.
      letters: ['o'.repeat(PARAMETER_BYTES)],
      [`some ${style}`]: [make(PARAMETER_BYTES / 3)],
      odd: [
        draw.pick(['-1', '99', '100000', '2147483647', '9'.repeat(400), '__proto__', '_schemas', '\u0000']),
      ],
      ...(schema.items && { many: times(PARAMETER_BYTES / 16, (i) => `${i}`) }),
      ...(/^(cursor|Last-Event-ID)$/.test(name) && {
        cursor: [`${'A'.repeat(22)}${times(draw.pick([1, 100, 400]), (i) => `~${i}.0.-1`).join('')}`],
      }),
    };
    const [variant, texts] = draw.entry(variants);
    // A long poll costs nothing while it waits, but the run would have to wait with it.
    if (name === 'waitMs' && variant === 'odd') return ['1'];
    traits.push(`${variant} ${name}`);
    return texts;
  };
  let { path } = route;
  const query: string[] = [];
  const headers: Record<string, string> = {};
  for (const parameter of parameters)
    for (const text of textsOf(parameter).map(encodeURIComponent)) {
      if (parameter.in === 'path') path = path.replace(`{${parameter.name}}`, text);
      else if (parameter.in === 'query') query.push(`${parameter.name}=${text}`);
      else headers[parameter.name] = text;
    }
  return { path: `${path}?${query.join('&')}`, headers, traits };
}

function stepOf(
  target: Target,
  route: Route,
  draw: Draw,
  stored: StoredSchema,
  size: number,
  isPlain: boolean,
): Step {
  const { method, mediaType, requestBody, responses } = route;
  const { path, headers, traits } = parametersOf(route, draw, stored, isPlain);
  const schema = requestBody?.content[LINES_TYPES.includes(mediaType) ? JSON_TYPE : mediaType]?.schema;
  const body = schema && bodyOf(schema, draw, { mediaType, stored, size, isPlain });
  if (body) headers['content-type'] = mediaType;
  if (body && draw.float() < 0.3) headers['transfer-encoding'] = 'chunked';
  const bytes = path.length + JSON.stringify(headers).length + (body?.text.length ?? 0);
  const name = [...traits, ...(body?.traits ?? [])].join(', ');
  const workMax = /schema|subject/i.test(name) ? WORK_MAX : 0;
  const entries = body?.entries ?? 0;
  // The limit applies to each chunk of a stream.
  const schemasMax = SCHEMAS_MAX * (headers['transfer-encoding'] ? Math.ceil(bytes / 2 ** 15) : 1);
  const schemas = /different [^,]*(schema|subject)/i.test(name) ? Math.min(2 * entries, schemasMax) : 0;
  const isEndless = responses[200]?.content[EVENTS_TYPE] !== undefined;
  return {
    name: name || 'plain',
    requestBytes: bytes,
    bounds: (created) => linear(RATES, { entries, bytes, created, schemas, workMax }),
    async run() {
      const buffersBefore = process.memoryUsage().arrayBuffers;
      const exchange = target.http({ method, path, headers, ...(body && { body: body.text }) });
      await (isEndless ? untilIdle(() => exchange.bytes > 0) : exchange.ended);
      if (isEndless) exchange.close();
      // The records are outside the heap, in the node's in-memory disk.
      const storedBytes = Math.max(0, process.memoryUsage().arrayBuffers - buffersBefore);
      target.receivedBytes += storedBytes;
      const { status, start } = exchange;
      const hasFailed = (status >= 400 && !start.includes('KEY_NOT_FOUND')) || /"error_code":4/.test(start);
      const suspicions = [
        (status === 408 || status >= 500) && start,
        // The smallest plain request must succeed, or the others would test only a rejection.
        isPlain &&
          size === 1 &&
          (hasFailed || (status === 0 && !isEndless)) &&
          `the plain request failed: ${start}`,
        storedBytes > 20 * bytes + 8 * EXPANDED_BYTES_MAX && `${storedBytes} bytes of buffers were added`,
      ];
      return {
        result: `${status}`,
        responseBytes: exchange.bytes,
        rejection: hasFailed ? start : undefined,
        suspicion: suspicions.find(Boolean) || undefined,
      };
    },
  };
}

const kindOf =
  (route: Route): Kind =>
  (draw, size) => {
    const caller = draw.float() < 0.85 ? 'allowed' : draw.pick(['key-scoped', 'denied', 'unauthenticated']);
    const inMediaType = /avro|jsonschema|protobuf/
      .exec(route.mediaType)?.[0]
      .toUpperCase()
      .replace('SCHEMA', '');
    const schemaType = (inMediaType ?? draw.entry(STORED)[0]) as keyof typeof STORED;
    return {
      name: `${route.operationId} ${route.mediaType}, ${caller}`,
      setup: caller === 'allowed' ? { caller, workMax: WORK_MAX } : { caller },
      async *steps(target) {
        if (!target.topicId(WRITTEN_TOPIC))
          await target.asOwner((client) =>
            client.admin().createTopic({ name: WRITTEN_TOPIC, partitions: 10 }),
          );
        const stored = await store(target, schemaType);
        if (caller === 'allowed') yield stepOf(target, route, draw, stored, 1, true);
        if (route.requestBody) yield stepOf(target, route, draw, stored, size, true);
        for (let count = 0; count < 3; count++) yield stepOf(target, route, draw, stored, size, false);
      },
    };
  };

/** The size is the number of records or other entries in a body. */
export const http: Fuzzer = {
  kinds: ROUTES.map(kindOf),
  sizes: { quick: [2000, 200], large: [100_000, 10_000] },
};
