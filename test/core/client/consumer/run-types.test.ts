import { expect, expectTypeOf, test } from 'vitest';
import type {
  Consumer,
  ConsumerRecord,
  RecordHandler,
  RunOptions,
  RunTransaction,
} from '../../../../src/client/index.ts';
import { json, string } from '../../../../src/core/client/serde.ts';

type Order = ConsumerRecord<string, number>;

/** The compiler checks this function, which is never called. */
function programs(
  consumer: Consumer<string, number>,
  options: RunOptions,
  handler: RecordHandler<string, number>,
) {
  void consumer.run(handler);
  void consumer.run(handler, options);
  void consumer.run((record) => expectTypeOf(record).toEqualTypeOf<Order>());
  void consumer.run((_, { attempt }) => expectTypeOf(attempt).toBeNumber(), { attempts: 3, orderBy: 'key' });
  void consumer.run((records, { finish }) => finish(records), { batch: { size: 3 } });
  void consumer.run((record, { tx }) => tx.send({ topic: 'out', value: `${record.offset}` }), {
    transaction: {},
  });
  void consumer.run(
    (records, { tx }) => {
      expectTypeOf(records).toEqualTypeOf<Order[]>();
      expectTypeOf(tx).toEqualTypeOf<RunTransaction<string, { due: number }>>();
    },
    { batch: {}, transaction: { key: string, value: json<{ due: number }>() } },
  );
  void consumer.run((_, { tx }) => tx.send({ topic: 'out', value: { due: 1 } }), {
    transaction: { value: json() },
  });
  void consumer.run((record) => record.offset, JSON.parse('{}'));
  const batched = { concurrency: 2, batch: {} };
  // @ts-expect-error A batch is an array.
  void consumer.run(handler, batched);
  // @ts-expect-error The option is misspelt.
  void consumer.run(handler, { concurrency: 2, orderby: 'key' });
  // @ts-expect-error The value is unknown.
  void consumer.run(handler, { orderBy: 'keys' });
}

const stubOf = (record: Order, signal: AbortSignal): Pick<Consumer<string, number>, 'run'> => ({
  run: async (handle) => void handle(record, { signal }),
});

test('the options of run decide the types of its handler', () => {
  expect([programs.length, stubOf.length]).toEqual([3, 2]);
});
