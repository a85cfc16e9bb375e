import { count, time } from '../text/format.ts';
import type { Column } from '../ui/table.tsx';
import type { Format } from './decode.ts';
import type { Row } from './row.ts';
import { decodePart, type Part, schemaIdOf } from './schema-values.ts';

const SHOWN_MAX = 300;

/** The columns of a list of records, whose bytes are decoded when their row comes into sight. */
export function recordColumns(format: Format): readonly Column<Row>[] {
  const cell = (row: Row, part: Part) => {
    const { format: found, text, problem } = decodePart(row, part, format);
    return (
      <>
        {/* The beginning of a long record cannot be decoded, which says nothing about the record. */}
        {problem && (row.isWhole || schemaIdOf(row, part) === undefined) && (
          <span class="tag warning" title={problem}>
            not decoded
          </span>
        )}
        {/* Each text keeps its own direction, whatever stands beside it. */}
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
