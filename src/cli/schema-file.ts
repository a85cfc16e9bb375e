/**
 * Reads and formats schemas as text. `JSON.parse` is avoided because it would round 64-bit integers in a
 * schema, such as a field's default or maximum value.
 */

import { readFileSync } from 'node:fs';
import { applyEdits, format, stripComments } from 'jsonc-parser';
import { textOf } from '../core/platform/text/text-encoding.ts';
import type { SchemaType } from '../schemas/registry/formats/format.ts';
import { UsageError } from './run.ts';

/**
 * Reads the text of a schema from a file.
 * @throws UsageError naming the file and the cause
 */
export function readSchemaFile(path: string, schemaType: SchemaType): string {
  let text: string;
  try {
    text = textOf(readFileSync(path));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === undefined) throw new UsageError(`${path}: ${message}`, 'Save the file as UTF-8.');
    throw new UsageError(`${path}: ${code === 'ENOENT' ? 'there is no such file' : message}`);
  }
  // Convert lone carriage returns to line feeds, because a Protobuf line comment ends only at a line feed.
  const lines = text.replace(/\r(?!\n)/g, '\n');
  // Strip comments, which Avro's Java parser accepts but other clients reject.
  return schemaType === 'PROTOBUF' ? lines : stripComments(lines, ' ');
}

export function indentedJson(json: string): string {
  return applyEdits(json, format(json, undefined, { insertSpaces: true, tabSize: 2, eol: '\n' }));
}
