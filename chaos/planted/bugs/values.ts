/** Bugs of the producer and the schema serdes that the property in `test/schemas/end-to-end/` must catch. */
import type { PlantedBug } from '../planted-bug.ts';

/** `trips` is text of the assertion that must fail. */
const caughtBy = (trips: string) =>
  ({
    scenario: 'scripted',
    seedsMax: 1,
    test: {
      file: 'test/schemas/end-to-end/values.test.ts',
      title: 'a record arrives as the value that was sent, in Node.js',
      trips,
    },
  }) as const;

export const VALUE_BUGS: readonly PlantedBug[] = [
  {
    name: 'sent value loses its union branch while the schema loads',
    row: 'a new producer forwards a decoded Refunded event of an Avro union as Paid',
    file: 'src/core/client/producer/held-value.ts',
    replace: "if (mark) add('mark', mark, false);",
    by: '',
    // A value without its branch is ambiguous, so the producer rejects it.
    ...caughtBy('choose one, as in withRecordName'),
  },
  {
    name: 'sent value of a class is not copied while the schema loads',
    row: 'an instance that is reused for 1 to 5 arrives as 5, 5, 5, 5, 5',
    file: 'src/core/client/producer/held-value.ts',
    replace: 'const isInstance = !isPlainObject(value) && !isArray;',
    by: 'const isInstance = !isPlainObject(value) && !isArray; if (isInstance) return [];',
    ...caughtBy('AssertionError: sent'),
  },
  {
    name: 'sent value of Protobuf is decoded with the schema of its writer',
    row: 'renamed and added fields are undefined',
    file: 'src/schemas/serdes/protobuf.ts',
    replace: 'read = messageReader(written, own);',
    by: 'read = messageReader(written, written);',
    ...caughtBy('read with schema'),
  },
];
