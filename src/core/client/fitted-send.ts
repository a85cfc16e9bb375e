/** Sends a dead letter whose error text can be shortened to a topic whose size limit is not known yet. */

import { KafkaError } from '../protocol/errors/errors.ts';
import type { CoreAdmin } from './admin/core-admin.ts';

/**
 * Calls `send` without a limit. If the record is too large, it calls `send` again with the topic's
 * `max.message.bytes`, or with 0 if the principal may not read that config.
 */
export async function sendFitted(
  admin: CoreAdmin,
  topic: string,
  send: (bytesMax: number) => Promise<unknown>,
): Promise<void> {
  try {
    await send(Number.POSITIVE_INFINITY);
  } catch (error) {
    if (!hasCode(error, ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'])) throw error;
    await send(await messageBytesMaxOf(admin, topic));
  }
}

/** Returns the `max.message.bytes` of a topic, or 0 if the principal may not read that config. */
export async function messageBytesMaxOf(admin: CoreAdmin, topic: string): Promise<number> {
  const configs = await admin.describeConfigs({ topic }).catch((cause: unknown) => {
    if (cause instanceof KafkaError && cause.code === 'TOPIC_AUTHORIZATION_FAILED') return [];
    throw cause;
  });
  return Number(configs.find(({ name }) => name === 'max.message.bytes')?.value ?? 0);
}

/** True if the error or one of its causes has one of the codes. */
export const hasCode = (error: unknown, codes: readonly unknown[]): boolean =>
  error instanceof Error && (('code' in error && codes.includes(error.code)) || hasCode(error.cause, codes));
