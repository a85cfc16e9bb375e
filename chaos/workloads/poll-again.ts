import { type Consumer, type ConsumerRecord, KafkaError } from '../../src/client/index.ts';

/** Polls, and returns no records if a batch was corrupted in transit. The next poll fetches it again. */
export async function pollAgain(
  consumer: Consumer<Uint8Array, string>,
  waitMs: number,
): Promise<ConsumerRecord<Uint8Array, string>[]> {
  try {
    return await consumer.poll(waitMs);
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'CORRUPT_MESSAGE') return [];
    throw error;
  }
}
