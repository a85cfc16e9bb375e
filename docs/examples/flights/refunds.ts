/**
 * The demo's streams job and queue. The streams job numbers the long delays of each airport, and adds a claim for
 * each to a queue. Workers pay the claims. State that is lost or applied twice would show as a wrong number.
 */
import { json, type Odradek } from '../../../src/client/node.ts';
import { count, last, streams } from '../../../src/streams/index.ts';
import type { FlightFacts } from './flight-facts.ts';
import type { Flight } from './flights.ts';

export const REFUND_DELAY_MINUTES = 240;
/** The claims of a killed worker wait this long at most. The default of 30 s suits handlers that can block. */
export const LOCK_MS = 5_000;
const CLAIMS = 'claims';
const REFUNDS = 'refunds';

export async function createRefundTopics(client: Odradek): Promise<void> {
  await client.admin().createTopic({ name: REFUNDS });
  await client.queue(CLAIMS).configure();
}

/** Runs one instance of the streams job and one worker until `signal` is aborted. */
export function runRefunds(
  client: Odradek,
  topic: string,
  signal: AbortSignal,
  onTasks: (tasks: number) => void,
): Promise<void> {
  client
    .queue<string>(CLAIMS)
    .work(
      (job, { transaction }) =>
        transaction((tx) => tx.send({ topic: REFUNDS, value: JSON.stringify(job.value) })),
      { concurrency: 8, attempts: 10, lockDurationMs: LOCK_MS, backoff: { type: 'fixed', delayMs: 100 } },
    );

  const app = streams(client, { applicationId: 'long-delays' });
  app
    .stream(topic, { value: json<Flight>() })
    .filter((flight) => flight.delay >= REFUND_DELAY_MINUTES)
    .groupByKey()
    .aggregate('by-airport', { number: count(), row: last((flight) => flight.n) })
    .map(({ number, row }, origin) => `${origin} ${number}: row ${row}`)
    .toStream()
    .to(CLAIMS);
  app.on('assigned', ({ tasks }) => onTasks(tasks.filter(({ role }) => role === 'active').length));
  return app.run({ signal });
}

/** Computes the refunds directly from the file. */
export function expectedRefunds(facts: FlightFacts): string[] {
  const counts = new Map<string, number>();
  return facts.delayedBy(REFUND_DELAY_MINUTES).map(({ n, origin }) => {
    counts.set(origin, (counts.get(origin) ?? 0) + 1);
    return `${origin} ${counts.get(origin)}: row ${n}`;
  });
}

/** Returns the refunds that are committed so far. */
export async function paidRefunds(client: Odradek): Promise<string[]> {
  await using consumer = client.consumer({ value: json<string>(), from: 'earliest' });
  await consumer.assign(REFUNDS);
  const paid: string[] = [];
  for await (const { value } of consumer.untilEnd()) paid.push(String(value));
  return paid;
}
