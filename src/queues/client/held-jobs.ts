/** Keeps the arguments of a queue's call as they were, while the call waits for the engine to load. */

import { held } from '../../core/client/producer/held-value.ts';
import type { Serializer } from '../../core/client/serde.ts';
import { isPlainObject } from '../../core/platform/plain-object.ts';

/** Only these hold data. An instance elsewhere is a handle, such as a transaction or a signal, and is not copied. */
const DATA_FIELDS = ['value', 'headers', 'at'];

/** Returns a function that returns a job, a flow, options or a list of them as they are now. */
export function heldJobs<T>(input: T, serde: Serializer<never>): () => T {
  try {
    return heldParts(input, serde) as () => T;
  } catch {
    // A flow that contains itself cannot be copied. Its validation reports the better error.
    return () => input;
  }
}

function heldParts(input: unknown, serde: Serializer<never>): () => unknown {
  if (Array.isArray(input)) {
    const items = input.map((item) => heldParts(item, serde));
    return () => items.map((item) => item());
  }
  if (!isPlainObject(input)) return () => input;
  const fields = Object.entries(input).map(
    ([name, field]) => [name, (DATA_FIELDS.includes(name) ? held : heldParts)(field, serde)] as const,
  );
  return () => Object.fromEntries(fields.map(([name, field]) => [name, field()]));
}
