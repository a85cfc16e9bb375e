/** Reads request bodies as JSON or JSON lines. */

import { asError } from '../core/platform/as-error.ts';
import { excerpt, parseJson } from '../values/json.ts';
import { isList, type Value } from '../values/value.ts';
import { checkSession } from './authentication.ts';
import { jsonCost, recordsCost } from './decoding-cost.ts';
import { at, badRequest, HttpError, tooLarge } from './errors.ts';
import { type Call, mapInSlices } from './host.ts';

export const JSON_TYPE = 'application/json';
export const BYTES_TYPE = 'application/octet-stream';
export const LINES_TYPES: readonly string[] = ['application/x-ndjson', 'application/jsonl'];

/** A JSON value of the request, with its position for error messages. */
export interface Item {
  readonly position: string;
  readonly value: Value;
}

const unsupported = (message: string) => new HttpError(415, 'UNSUPPORTED_MEDIA_TYPE', message);

/**
 * Returns the media type of the body. Only webhooks accept a type that an HTML form can send, so a browser
 * otherwise makes a CORS preflight request before it writes for another origin.
 */
export function mediaTypeOf({ request: { headers } }: Call, accepted: readonly string[]): string {
  const { 'content-type': given = '', 'content-encoding': encoding = 'identity' } = headers;
  const type = given.replace(/;.*/, '').trim().toLowerCase();
  if (!accepted.includes(type))
    throw unsupported(`set Content-Type to one of ${accepted.join(', ')}, not ${excerpt(given)}`);
  if (encoding !== 'identity')
    throw unsupported(
      `the Content-Encoding ${excerpt(encoding)} is not supported; send the body uncompressed`,
    );
  return type;
}

export const bodyTooLarge = ({ budget }: Call): HttpError =>
  tooLarge(`the body exceeds ${budget.limit('body').exceeded()}; send smaller requests`);

export const bodyTimedOut = ({ host: { limits } }: Call, what: string): HttpError =>
  new HttpError(
    408,
    'REQUEST_TIMED_OUT',
    `${what} did not arrive within limits.httpBodyTimeoutMs (${limits.httpBodyTimeoutMs})`,
  );

export async function readBody(call: Call): Promise<Uint8Array> {
  const { request, budget, host } = call;
  const { max } = budget.limit('body');
  const body = await request.readBody(max, host.limits.httpBodyTimeoutMs);
  // An oversized body is received all the same, and discarded.
  if (body !== 408) budget.chargeReceivedBytes(body === 413 ? max : body.length);
  if (body === 413) throw bodyTooLarge(call);
  if (body === 408) throw bodyTimedOut(call, 'the body');
  checkSession(call);
  budget.setBufferedBytes(body.length);
  return body;
}

/**
 * Waits for the memory that the JSON needs as values and as records.
 *
 * @param earlierCost The `jsonCost` of the part of the first value that came before these bytes
 */
export async function reserveForJson({ budget }: Call, json: Uint8Array, earlierCost = 0): Promise<void> {
  const { max, exceeded } = budget.limit('decoded');
  const cost = earlierCost + jsonCost(json);
  if (cost > max)
    throw tooLarge(
      `the JSON has so many values that parsing it needs about ${cost} bytes, more than ${exceeded()}; send smaller requests`,
    );
  await budget.reserveMemoryForBody(cost + recordsCost(json, budget.limit('records').max));
}

async function readJsonBytes(call: Call): Promise<Uint8Array> {
  const body = await readBody(call);
  await reserveForJson(call, body);
  return body;
}

/** Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. */
export function textOf(bytes: Uint8Array): string {
  const mark = ((bytes[0] ?? 0) << 8) | (bytes[1] ?? 0);
  const encoding = mark === 0xfffe ? 'utf-16le' : mark === 0xfeff ? 'utf-16be' : 'utf-8';
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const [valid = ''] = new TextDecoder(encoding).decode(bytes).split('\ufffd', 1);
    throw badRequest(`line ${valid.split('\n').length} is not valid ${encoding}; convert the body to UTF-8`);
  }
}

export function jsonOf(text: string): Value {
  try {
    return parseJson(text);
  } catch (error) {
    throw badRequest(asError(error).message);
  }
}

export async function readJson(call: Call): Promise<Value> {
  const [value = null] = await mapInSlices(call, [await readJsonBytes(call)], (body) => jsonOf(textOf(body)));
  return value;
}

/** Reads JSON lines, and skips blank ones. */
export async function readLines(call: Call): Promise<Item[]> {
  const lines = nonBlankLines(textOf(await readJsonBytes(call)));
  const items = await mapInSlices(call, lines, ([number, line], index) => {
    checkCount(call, index + 1);
    const position = `line ${number}`;
    return { position, value: at(position, () => jsonOf(line)) };
  });
  checkCount(call, items.length);
  return items;
}

function* nonBlankLines(text: string): Generator<readonly [number, string]> {
  const separator = text.includes('\n') ? '\n' : '\r';
  for (let start = 0, number = 1; start < text.length; number++) {
    const found = text.indexOf(separator, start);
    const line = text.slice(start, found < 0 ? text.length : found);
    start += line.length + 1;
    // Concatenated files have a byte order mark at the start of each part.
    if (line.trim() !== '') yield [number, line.replace(/^\ufeff/, '')];
  }
}

/** Reads one object, an array of objects, or one object per line. */
export async function readItems(call: Call, noun: string): Promise<Item[]> {
  if (mediaTypeOf(call, [JSON_TYPE, ...LINES_TYPES]) !== JSON_TYPE) return await readLines(call);
  const body = await readJson(call);
  return itemsOf(call, isList(body) ? body : [body], noun);
}

export function itemsOf(call: Call, values: readonly Value[], noun: string): Item[] {
  checkCount(call, values.length);
  return values.map((value, index) => ({ position: `${noun} ${index + 1}`, value }));
}

export function checkCount({ budget }: Call, count: number): void {
  if (count === 0) throw new HttpError(422, 'INVALID_REQUEST', 'the body has no records');
  const { max, exceeded } = budget.limit('records');
  if (count > max) throw tooLarge(`the body has more records than ${exceeded()}`);
}
