import type { Contender } from './contender.ts';

/** The partitions of a topic unless a row says otherwise. */
export const PARTITIONS = 6;

let topics = 0;

export async function newTopic(contender: Contender, partitions: number): Promise<string> {
  topics += 1;
  const topic = `compared-${topics}`;
  await contender.createTopic(topic, partitions);
  return topic;
}

/** Calls `use` with a new topic, and deletes the topic afterwards. */
export async function withTopic<T>(
  contender: Contender,
  partitions: number,
  use: (topic: string) => Promise<T>,
): Promise<T> {
  const topic = await newTopic(contender, partitions);
  try {
    return await use(topic);
  } finally {
    await contender.deleteTopic(topic);
  }
}
