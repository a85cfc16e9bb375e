import { useState } from 'preact/hooks';
import { useFeeds } from '../feed.ts';
import { go, route } from '../navigation.ts';
import { allows } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import { type Column, Table } from '../ui/table.tsx';
import { RegisterSchema } from './register-schema.tsx';
import { type SubjectRow, schemasTopic, subjects } from './schemas.ts';

export function SchemasPage() {
  useFeeds(subjects, schemasTopic);
  const [isNew, setNew] = useState(false);
  const { q = '' } = route.value.query;
  const known = subjects.value.value;
  const rows = (known ?? []).filter(({ subject }) => subject.toLowerCase().includes(q.toLowerCase()));
  return (
    <>
      <header class="page-head">
        <h1>Schemas</h1>
        <SearchBox
          label="Search subjects"
          value={q}
          change={(value) => go(['schemas'], { q: value }, { replace: true })}
        />
        {allows(schemasTopic.value.value, 'write') && (
          <button type="button" class="main end" onClick={() => setNew(true)}>
            <Icon name="plus" />
            Register
          </button>
        )}
      </header>
      {subjects.error.value && <Failure error={subjects.error.value} />}
      {known && (
        <section class="panel">
          <Table
            label="Subjects"
            columns={COLUMNS}
            rows={rows}
            keyOf={({ subject }) => subject}
            linkOf={({ subject }) => linkTo(['schemas', subject])}
            order={{ column: 0, isDown: false }}
          >
            {known.length > 0 ? (
              <p>No subjects match the search.</p>
            ) : (
              <>
                <p>No schema is registered.</p>
                <p>Use the Register button, or let a producer's serializer register its schema.</p>
              </>
            )}
          </Table>
        </section>
      )}
      {isNew && <RegisterSchema close={() => setNew(false)} />}
    </>
  );
}

const COLUMNS: readonly Column<SubjectRow>[] = [
  { title: 'Subject', width: 3, by: ({ subject }) => subject, cell: ({ subject }) => subject },
  {
    title: 'Type',
    by: ({ latest }) => latest?.schemaType ?? '',
    cell: ({ latest }) => (latest ? (latest.schemaType ?? 'AVRO') : '–'),
  },
  { title: 'Version', isNumber: true, cell: ({ latest }) => latest?.version ?? '–' },
  {
    title: 'Id',
    isNumber: true,
    isExtra: true,
    by: ({ latest }) => latest?.id ?? 0,
    cell: ({ latest }) => latest?.id ?? '–',
  },
];
