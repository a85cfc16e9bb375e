/** The ways in which several features store and delete a person's data. */
import { bytes } from '../../src/client/node.ts';
import type { Person } from './feature.ts';
import type { Ledger } from './ledger.ts';
import type { Site } from './site.ts';

export const MARKER = 'person-to-forget';
export const NOT_DUE = { delayMs: 3_600_000 };

/** A key of the items in topics that are not compacted. The records before its last one are deleted with it. */
export function personInLogs(site: Site, topics: readonly string[], marker: string): Person {
  const eraseIn = async (topic: string) => {
    const own = (await site.read(topic, bytes)).filter(({ key }) => key === marker);
    const ends = new Map(own.map(({ partition, offset }) => [partition, offset + 1]));
    await site.admin.deleteRecords([...ends].map(([partition, offset]) => ({ topic, partition, offset })));
  };
  return { marker, erase: () => Promise.all(topics.map(eraseIn)) };
}

/** A row of a compacted topic. */
export async function personInTable(site: Site, topic: string, key = MARKER): Promise<Person> {
  const producer = site.client().producer();
  await producer.send({ topic, key, value: '1' });
  return { marker: MARKER, erase: () => producer.send({ topic, key, value: null }) };
}

/** A job that is not due yet. It is cancelled. */
export async function personInDelayedJob(site: Site, name: string): Promise<Person> {
  const queue = site.client().queue(name);
  await queue.add(MARKER, { id: MARKER, ...NOT_DUE });
  return { marker: MARKER, erase: () => queue.cancel(MARKER) };
}

/** A plain job for a new item. It waits in a paused queue, and is erased by finishing. */
export async function personInPlainJob(site: Site, name: string, ledger: Ledger): Promise<Person> {
  const queue = site.client().queue(name);
  await queue.pause();
  const n = ledger.next();
  await queue.add(n, { key: MARKER });
  ledger.acknowledged(n);
  return { marker: MARKER, erase: () => queue.resume() };
}
