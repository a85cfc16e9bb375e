import { printJson } from '../../../values/json.ts';
import type { SinkRecord, SinkValue } from '../store.ts';
import { joined, type Line } from './blocks.ts';
import { type Compression, compressedFile } from './compression.ts';
import { envelopeOf } from './envelope.ts';
import type { Content, FileWriter, Format } from './format.ts';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const OPENING_BRACE = 0x7b;

/**
 * The JSON Lines format. A row is one line without its line feed. With `content: value`, a tombstone produces
 * no row.
 */
export function jsonLines(settings: Content, compression: Compression): Format<Line | undefined> {
  return {
    rowOf: (record) => lineOf(record, settings),
    async begin(): Promise<FileWriter<Line | undefined>> {
      const file = await compressedFile(compression);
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

function lineOf(record: SinkRecord, { keys, content }: Content): Line | undefined {
  const bytes = record.typedValue?.jsonBytes;
  if (content === 'value' && bytes && isObjectOnOneLine(bytes)) return bytes;
  const value = record.typedValue ? oneLineOf(record.typedValue) : 'null';
  if (content === 'value') return value.trim() === 'null' ? undefined : value;
  return `${printJson(envelopeOf(record, keys)).slice(0, -1)},"value":${value}}`;
}

/**
 * Returns a value as a single line of JSON. The original text is kept unless it contains a line feed or a
 * carriage return, which Hadoop and Spark also treat as a line break.
 */
function oneLineOf(typed: SinkValue): string {
  const { json } = typed;
  return json === undefined || json.includes('\n') || json.includes('\r') ? printJson(typed.value) : json;
}

function isObjectOnOneLine({ buffer, byteOffset, length }: Uint8Array): boolean {
  // Wrap the bytes in a Buffer without copying them, because `Buffer.includes` is several times as fast as
  // `Uint8Array.includes`.
  const bytes = Buffer.from(buffer, byteOffset, length);
  return bytes[0] === OPENING_BRACE && !bytes.includes(LINE_FEED) && !bytes.includes(CARRIAGE_RETURN);
}
