/**
 * The produce requests of version 3 of Confluent's REST Proxy API. Each record succeeds or fails by itself.
 * As in the REST Proxy, the cluster id in the path is not checked, so configured URLs keep working.
 */

import type { HttpResponse } from '../../core/platform/ports.ts';
import { printJson } from '../../values/json.ts';
import { JsonSplitter } from '../../values/json-splitter.ts';
import { isFields, type Value } from '../../values/value.ts';
import type { NewRecord } from '../batches.ts';
import {
  bodyTimedOut,
  bodyTooLarge,
  checkCount,
  itemsOf,
  JSON_TYPE,
  jsonOf,
  mediaTypeOf,
  readBody,
  readJson,
  reserveForJson,
  textOf,
} from '../body.ts';
import { jsonCost } from '../decoding-cost.ts';
import { badRequest, HttpError } from '../errors.ts';
import { checkSchemaCount, Expansion } from '../expansion.ts';
import { base64Bytes, listOf, Members, stringOf, timestampOf } from '../fields.ts';
import { type Call, countConnection, jsonResponse, mapInSlices } from '../host.ts';
import type { Services } from '../produce.ts';
import { findTopic, noTopic, openForWriting } from '../topics.ts';
import { recordCheck, type Written } from '../writer.ts';
import { restProxyError, serialize } from './formats.ts';
import { type ResolvedFormat, resolveFormat, SCHEMA_FIELDS } from './v3-schemas.ts';

const RECORD_FIELDS = ['partition_id', 'headers', 'key', 'value', 'timestamp'];
const FORMAT_FIELDS = ['type', ...SCHEMA_FIELDS];
/** Each delivery report repeats the cluster id from the path. Real ids have 22 characters. */
const CLUSTER_ID_LENGTH_MAX = 100;
/** A chunk is split in pieces of this size, so that its objects are counted before all of them exist. */
const PIECE_BYTES = 2 ** 16;

interface Part {
  readonly part: 'key' | 'value';
  readonly data: Members;
  /** Equal for parts that name their format in the same way. */
  readonly formatKey: string;
}

/** Reads concatenated records, and streams a delivery report for each while the request is still open. */
export async function produceV3(call: Call, services: Services): Promise<HttpResponse> {
  mediaTypeOf(call, [JSON_TYPE]);
  await openForWriting(call);
  const { request, budget } = call;
  // An Idempotency-Key covers the whole request, so its body is read first. So is a body of a known, permitted
  // length, because most HTTP clients do not read a response while they are still sending.
  const isStreamed =
    request.headers['idempotency-key'] === undefined &&
    !(Number(request.headers['content-length']) <= budget.limit('body').max);
  if (isStreamed && budget.endUser !== undefined) countConnection(call);
  const closed = new AbortController();
  if (isStreamed) call.from.caller.onClose(() => closed.abort());
  const records = new RecordStream(call, services);
  const chunks = (isStreamed && request.readChunks?.(() => records.unfinished(), closed.signal)) || [
    await readBody(call),
  ];
  const stream: HttpResponse['stream'] = async (write) => {
    try {
      for await (const chunk of chunks) {
        const reports = await records.push(chunk, isStreamed).finally(() => budget.release());
        if (reports !== '') await write(reports);
        records.checkPending();
        await budget.pace();
      }
      records.end();
    } catch (error) {
      await write(reportLine(call.report(error)));
    }
  };
  return { status: 200, contentType: JSON_TYPE, body: '', stream };
}

const reportLine = (report: object): string =>
  `${JSON.stringify(report instanceof HttpError ? restProxyError(report) : { error_code: 200, ...report })}\r\n`;

/** Splits a body into records, and produces them. Each record has as long to arrive as a whole body otherwise has. */
class RecordStream {
  readonly #call: Call;
  readonly #services: Services;
  readonly #splitter = new JsonSplitter();
  #count = 0;
  /** The `jsonCost` of the incomplete record. */
  #pendingCost = 0;
  /** The time for which the node has waited for the incomplete record. */
  #waitedMs = 0;
  #waitingSinceMs: number | undefined;

  constructor(call: Call, services: Services) {
    this.#call = call;
    this.#services = services;
  }

  /** Describes the incomplete record, and begins the wait for its next chunk. */
  unfinished(): { bytes: number; timeoutMs: number } | undefined {
    const { limits, context } = this.#call.host;
    const bytes = this.#splitter.pending.buffer.byteLength;
    if (bytes === 0) return undefined;
    const nowMs = context.clock.monotonicMs();
    this.#waitingSinceMs ??= nowMs;
    return { bytes, timeoutMs: limits.httpBodyTimeoutMs - this.#waitedMs - (nowMs - this.#waitingSinceMs) };
  }

  /** Returns the reports of the records that the chunk completes. */
  async push(chunk: Uint8Array | 408, isStreamed: boolean): Promise<string> {
    const call = this.#call;
    const { budget, from, host } = call;
    if (from.caller.closed) throw call.closingError();
    if (chunk === 408)
      throw this.#pendingCost > 0
        ? bodyTimedOut(call, 'the rest of the record')
        : new HttpError(408, 'REQUEST_TIMED_OUT', 'the stream was idle for ten minutes');
    if (this.#waitingSinceMs !== undefined)
      this.#waitedMs += host.context.clock.monotonicMs() - this.#waitingSinceMs;
    this.#waitingSinceMs = undefined;
    if (isStreamed) {
      budget.charge({ requests: 1 });
      budget.chargeReceivedBytes(chunk.length);
    }
    budget.setBufferedBytes(this.#splitter.pending.length + chunk.length);
    await reserveForJson(call, chunk, this.#pendingCost);
    let objects: Uint8Array[] = [];
    for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
      objects = objects.concat(this.#splitter.push(chunk.subarray(at, at + PIECE_BYTES)));
      if (objects.length > 0) checkCount(call, objects.length);
    }
    const { pending } = this.#splitter;
    if (objects.length === 0) {
      if (pending.length > 0) this.#pendingCost += jsonCost(chunk);
      return '';
    }
    this.#pendingCost = jsonCost(pending);
    this.#waitedMs = 0;
    this.#count += objects.length;
    const bytesMax = budget.limit('body').max;
    const reports = await produce(call, this.#services, objects, (bytes) => {
      if (bytes.length > bytesMax) throw bodyTooLarge(call);
      return new Members(jsonOf(textOf(bytes)), RECORD_FIELDS);
    });
    return reports.map(reportLine).join('');
  }

  checkPending(): void {
    const call = this.#call;
    if (this.#splitter.pending.length > call.budget.limit('body').max) throw bodyTooLarge(call);
    if (this.#waitedMs > call.host.limits.httpBodyTimeoutMs)
      throw bodyTimedOut(call, 'the rest of the record');
  }

  end(): void {
    if (this.#splitter.pending.length > 0 || this.#count === 0)
      throw badRequest('the body ends without a complete JSON object');
  }
}

export async function produceBatchV3(call: Call, services: Services): Promise<HttpResponse> {
  mediaTypeOf(call, [JSON_TYPE]);
  await openForWriting(call);
  const entries = new Members(await readJson(call), ['entries']).as('entries', listOf) ?? [];
  const ids = itemsOf(call, entries, 'entry').map(({ value }) =>
    isFields(value) ? value.get('id') : undefined,
  );
  if (ids.some((id) => typeof id !== 'string') || new Set(ids).size < ids.length)
    throw badRequest('every entry requires a distinct string as its id');
  const reports = await produce(
    call,
    services,
    entries,
    (entry) => new Members(entry, ['id', ...RECORD_FIELDS]),
  );
  const [successes, failures]: [object[], object[]] = [[], []];
  for (const [index, report] of reports.entries()) {
    if (report instanceof HttpError) failures.push({ id: ids[index], ...restProxyError(report) });
    else successes.push({ id: ids[index], ...report });
  }
  return jsonResponse({ successes, failures }, 207);
}

/** Clients of the REST Proxy read the cluster id from this list before they produce. */
export function listClustersV3({ host }: Call): Promise<HttpResponse> {
  const data = [{ kind: 'KafkaCluster', cluster_id: host.context.clusterId() }];
  return Promise.resolve(jsonResponse({ kind: 'KafkaClusterList', metadata: { next: null }, data }));
}

/** Returns a delivery report or an HttpError for each input. */
async function produce<T>(
  call: Call,
  { writer, schemas }: Services,
  inputs: readonly T[],
  parse: (input: T) => Members,
): Promise<object[]> {
  checkCount(call, inputs.length);
  const attempt = <R>(fn: () => R): R | HttpError => {
    try {
      return fn();
    } catch (error) {
      return call.report(error);
    }
  };
  const rows = await mapInSlices(call, inputs, (input) => attempt(() => rowOf(parse(input))));
  const parts = new Map<string, Part>();
  for (const row of rows)
    if (!(row instanceof HttpError)) for (const part of row.parts) parts.set(part.formatKey, part);
  checkSchemaCount(call, parts.size);
  const formats = new Map<string, ResolvedFormat | HttpError>();
  for (const [formatKey, { part, data }] of parts)
    formats.set(formatKey, await resolveFormat(call, schemas, data, part).catch(call.report));
  const topic = await findTopic(call.host, call.name);
  if (!topic) throw noTopic(call.name);
  const check = recordCheck(call, topic);
  const records: NewRecord[] = [];
  const expansion = new Expansion(call);
  const accepted = await mapInSlices(call, rows, (row) =>
    attempt(() => {
      if (row instanceof HttpError) return row;
      const record = { topic: call.name, ...row.record };
      const described: Record<string, object> = {};
      for (const { part, data, formatKey } of row.parts) {
        const resolved = formats.get(formatKey) as ResolvedFormat | HttpError;
        if (resolved instanceof HttpError) return resolved;
        record[part] = serialize(data.get('data') ?? null, resolved.format, part, record.headers, expansion);
        described[part] = { ...resolved.report, size: record[part]?.length ?? 0 };
      }
      check(record);
      return { described, index: records.push(record) - 1 };
    }),
  );
  if (records.length === 0) return accepted;
  const result = await writer.write(call, records).catch(call.report);
  return accepted.map((each) => {
    if (each instanceof HttpError) return each;
    const outcome =
      result instanceof HttpError ? result : (result.outcomes[each.index] as Written | HttpError);
    if (outcome instanceof HttpError) return outcome;
    return {
      cluster_id: call.params.cluster?.slice(0, CLUSTER_ID_LENGTH_MAX),
      topic_name: call.name,
      partition_id: outcome.partition,
      offset: outcome.offset,
      timestamp: new Date(outcome.timestamp).toISOString(),
      ...each.described,
    };
  });
}

function rowOf(members: Members) {
  const parts = (['key', 'value'] as const).flatMap((part): Part[] => {
    const data = members.as(part, (value) => new Members(value, ['data', ...FORMAT_FIELDS]));
    return data
      ? [{ part, data, formatKey: part + printJson(FORMAT_FIELDS.map((name) => data.get(name) ?? null)) }]
      : [];
  });
  const record = {
    key: null as Uint8Array | null,
    value: null as Uint8Array | null,
    partition: members.integer('partition_id'),
    timestamp: members.as('timestamp', timestampOf),
    headers: members.as('headers', (headers) => listOf(headers).map(headerOf)) ?? [],
  };
  return { parts, record };
}

function headerOf(value: Value) {
  const header = new Members(value, ['name', 'value']);
  return { key: stringOf(header.get('name') ?? null), value: header.as('value', base64Bytes) ?? null };
}
