/**
 * Recognizes the keys that an early release rounded, because it read every JSON number as a double. The state under
 * the rounded key is usually in another task, so the evidence is the record from which the key was taken.
 */

import type { RawRecord } from '../topology/types.ts';

/** A double holds every integer with fewer digits. */
const LONG_INTEGERS = /(?<![\d.])[1-9]\d{15,}/g;
const lenient = new TextDecoder();

/** True if a key contains an integer that a number would round, and that was no string in the record. */
export function wasRounded(id: string, { key, value }: RawRecord): boolean {
  const integers = id.match(LONG_INTEGERS)?.filter((digits) => `${Number(digits)}` !== digits);
  if (!integers?.length) return false;
  const texts = [key, value].map((bytes) => (bytes ? lenient.decode(bytes) : ''));
  return integers.some((digits) => {
    const inJson = new RegExp(`(?:"\\s*:|[[,])\\s*-?${digits}\\s*[,\\]}]`);
    const inRepartitionTopic = new RegExp(`\\["bigint","-?${digits}"`);
    return texts.some((text) => inJson.test(text) || inRepartitionTopic.test(text));
  });
}
