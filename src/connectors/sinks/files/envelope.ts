/**
 * The record fields that `content: record` writes with each value. Non-UTF-8 bytes go to separate base64
 * fields, so that every field has one type.
 */

import { isUtf8 } from 'node:buffer';
import { text } from '../../../client/node.ts';
import { base64Of } from '../../../values/base64.ts';
import type { Fields, Value } from '../../../values/value.ts';
import type { SinkRecord } from '../store.ts';
import type { Content } from './format.ts';

/** @throws ValueError if the key does not match the `keys` setting */
export function envelopeOf(record: SinkRecord, keys: Content['keys']): Map<string, Value> {
  const { partition, offset, timestamp, source } = record;
  const fields = new Map<string, Value>([
    ['partition', partition],
    ['offset', offset],
    ['timestamp', timestamp],
  ]);
  if (keys === 'text' && source.key && !isUtf8(source.key))
    fields.set('key', null).set('keyBase64', base64Of(source.key));
  else fields.set('key', record.typedKey()?.value ?? null);
  return fields.set('headers', source.headers.map(headerOf));
}

function headerOf({ key, value }: SinkRecord['source']['headers'][number]): Fields {
  const header = new Map<string, Value>([['key', key]]);
  if (!value || isUtf8(value)) return header.set('value', text(value));
  return header.set('value', null).set('valueBase64', base64Of(value));
}
