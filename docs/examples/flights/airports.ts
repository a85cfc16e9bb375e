/**
 * The demo's consumer group. It turns each batch of flights into a subtotal per airport. A batch that is lost or
 * counted twice would show as a wrong sum of the subtotals.
 */
import { type Consumer, type Odradek, string } from '../../../src/client/node.ts';
import { Departures } from './departures.ts';
import type { Flight } from './flights.ts';

export const SUBTOTALS = 'subtotals';
export const BATCH_SIZE = 5_000;

/** Writes the subtotals exactly once, until the consumer is closed. */
export function countDepartures(consumer: Consumer<string, Flight>): Promise<void> {
  return consumer.run(
    (flights, { tx }) => {
      const subtotal = new Departures();
      for (const { value } of flights) if (value) subtotal.add(value.origin, value.delay);
      return tx.send({ topic: SUBTOTALS, value: subtotal.toText() });
    },
    { batch: { size: BATCH_SIZE, waitMs: 100 }, transaction: {} },
  );
}

/** Returns the sum of the subtotals that are committed so far. */
export async function countedDepartures(client: Odradek): Promise<Departures> {
  await using consumer = client.consumer({ value: string, from: 'earliest' });
  await consumer.assign(SUBTOTALS);
  const total = new Departures();
  for await (const { value } of consumer.untilEnd()) total.merge(Departures.fromText(value ?? ''));
  return total;
}
