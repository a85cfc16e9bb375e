import { count, time } from '../text/format.ts';
import type { Column } from '../ui/table.tsx';
import type { Format } from './decode.ts';
import type { Row } from './row.ts';
import { decodePart, type Part, schemaIdOf } from './schema-values.ts';

const SHOWN_MAX = 300;

/** Returns the columns of the records table. A record is decoded only when its row is rendered. */
export function recordColumns(format: Format): readonly Column<Row>[] {
  const cell = (row: Row, part: Part) => {
    const { format: found, text, problem } = decodePart(row, part, format);
    return (
      <>
        {/* A truncated preview cannot be decoded, so do not flag it as a problem. */}
        {problem && (row.isWhole || schemaIdOf(row, part) === undefined) && (
          <span class="tag warning" title={problem}>
            not decoded
          </span>
        )}
        {/* Isolate the text direction from neighbouring content. */}
        {found === 'null' || found === 'empty' ? (
          <small>{found}</small>
        ) : (
          <bdi class={found}>{text.slice(0, SHOWN_MAX)}</bdi>
        )}
      </>
    );
  };
  return [
    {
      title: 'Offset',
      width: 1.6,
      cell: ({ partition, offset }) => (
        <>
          <small class="partition" title={`Partition ${partition}`}>
            {partition}
          </small>{' '}
          {count(offset)}
        </>
      ),
    },
    { title: 'Time', width: 2.4, isExtra: true, cell: ({ timestamp }) => <small>{time(timestamp)}</small> },
    { title: 'Key', width: 1.8, cell: (row) => cell(row, 'key') },
    { title: 'Value', width: 7, cell: (row) => cell(row, 'value') },
  ];
}
