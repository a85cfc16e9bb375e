// Stands in for your application in the example tests.
import { json, string } from 'odradek';

/** Reads `count` orders and adds up what each customer has spent. */
export async function totalsOf(client, count) {
  const consumer = client.consumer({ group: 'totals', key: string, value: json() });
  consumer.subscribe('orders');
  const totals = {};
  await consumer.run(({ key, value }) => {
    totals[key] = (totals[key] ?? 0) + value.amount;
    count -= 1;
    if (count === 0) void consumer.close(); // not awaited, because close waits for this handler
  });
  return totals;
}
