import { printJson } from '../../values/json.ts';
import type { SinkRecord, SinkValue } from '../store.ts';
import { joined } from './blocks.ts';
import { envelopeOf } from './envelope.ts';
import type { Content, FileWriter, Format } from './format.ts';
import { type Compression, packed } from './packing.ts';

/** One record per line, in JSON. A row is the line without its end. A tombstone alone has none. */
export function jsonLines(settings: Content, compression: Compression): Format<string | undefined> {
  return {
    rowOf: (record) => lineOf(record, settings),
    async begin(): Promise<FileWriter<string | undefined>> {
      const file = await packed(compression);
      let isEmpty = true;
      return {
        get bytes() {
          return file.bytes;
        },
        async append(rows) {
          await joined(
            rows.filter((line) => line !== undefined),
            (block) => {
              isEmpty = false;
              return file.append(block);
            },
          );
          return rows.length;
        },
        async end() {
          if (!isEmpty) return file.end();
          await file.drop();
          return undefined;
        },
        drop: () => file.drop(),
      };
    },
  };
}

function lineOf(record: SinkRecord, { keys, content }: Content): string | undefined {
  const value = record.typedValue ? oneLineOf(record.typedValue) : 'null';
  if (content === 'value') return value.trim() === 'null' ? undefined : value;
  return `${printJson(envelopeOf(record, keys)).slice(0, -1)},"value":${value}}`;
}

/** JSON stays as it was written unless it has line breaks. Hadoop and Spark also end a line at a carriage return. */
function oneLineOf(typed: SinkValue): string {
  const { json } = typed;
  return json === undefined || json.includes('\n') || json.includes('\r') ? printJson(typed.value) : json;
}
