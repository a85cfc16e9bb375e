/** Reads and prints the text of schemas. Neither parses JSON, which would round a 64-bit default or limit. */

import { readFileSync } from 'node:fs';
import { applyEdits, format, stripComments } from 'jsonc-parser';
import type { SchemaType } from '../registry/formats/format.ts';
import { UsageError } from './run.ts';
import { textOf } from './text-encoding.ts';

/** @throws UsageError naming the file and the cause */
export function readSchemaFile(path: string, schemaType: SchemaType): string {
  let text: string;
  try {
    text = textOf(readFileSync(path));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === undefined) throw new UsageError(`${path}: ${message}`, 'Save the file as UTF-8.');
    throw new UsageError(`${path}: ${code === 'ENOENT' ? 'there is no such file' : message}`);
  }
  // A Protobuf comment ends only at a line feed.
  const lines = text.replace(/\r(?!\n)/g, '\n');
  // Avro's Java parser accepts comments. Other clients do not, so the registry never gets them.
  return schemaType === 'PROTOBUF' ? lines : stripComments(lines, ' ');
}

export function indentedJson(json: string): string {
  return applyEdits(json, format(json, undefined, { insertSpaces: true, tabSize: 2, eol: '\n' }));
}
