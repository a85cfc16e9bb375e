/**
 * Many of Kafka's responses have an error code per topic or group, but no message. Over WebSocket, the header of such
 * a response carries the messages of its denials. Earlier releases ignore them.
 */

import { errorFor, KafkaError } from '../errors/errors.ts';
import { type Infer, int16, string, struct } from '../schema.ts';

export const denial = struct({
  /** The name or topic id by which the request has referred to the resource. */
  subject: string(),
  errorCode: int16(),
  errorMessage: string(),
  /** Metadata requires only `describe`. These are the messages for a client that is about to read or write. */
  toRead: string().optional(),
  toWrite: string().optional(),
});

export type Denial = Infer<typeof denial>;

export type Purpose = 'toRead' | 'toWrite';

/** A response, or an item of one, after `explainDenials`. */
export type Explained = { readonly errorCode: number; readonly errorMessage?: string | null } & Partial<
  Pick<Denial, Purpose>
>;

/** Copies each denial into the items of a response that have its error code, and are or belong to its subject. */
export function explainDenials(
  item: unknown,
  denials: readonly Denial[],
  owners: readonly Denial[] = [],
): void {
  if (typeof item !== 'object' || !item || item instanceof Uint8Array) return;
  const values = Object.values(item);
  const own = [...denials.filter(({ subject }) => values.includes(subject)), ...owners];
  for (const value of values) explainDenials(value, denials, own);
  Object.assign(
    item,
    own.find(({ errorCode }) => errorCode === (item as Explained).errorCode),
  );
}

/** Returns the error of an item of a response, with its message if it has one. */
export const errorIn = ({ errorCode, errorMessage }: Explained): KafkaError =>
  errorFor(errorCode, errorMessage);

/** Returns the first item of a response that has this error code and a message, or else only the code. */
export function failureIn(item: unknown, errorCode: number): Explained {
  if (errorCode === 0 || typeof item !== 'object' || !item) return { errorCode };
  const own = item as Explained;
  const candidates = [own, ...Object.values(item).map((value) => failureIn(value, errorCode))];
  return candidates.find((each) => each.errorCode === errorCode && each.errorMessage) ?? { errorCode };
}

/** Ends the command of a denial if the node does not know the topic, or may not reveal its name. */
export const SOME_TOPIC = '<topic>';

/** Completes such a command with the topic that the client was using. */
export const forTopic = (error: Error, topic: string): Error =>
  error instanceof KafkaError && error.message.endsWith(SOME_TOPIC)
    ? errorFor(error.errorCode, error.message.replace(SOME_TOPIC, topic))
    : error;
