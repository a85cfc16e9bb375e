/** A bug in this program. Code that retries other failures must not retry this one. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}

/**
 * Checks an invariant, in production too. Use it only for what a bug can violate, never for input, stored
 * data or timing.
 *
 * @param invariant states what must hold
 * @param values are added to the message, and formatted only on failure
 */
export function assert(holds: unknown, invariant: string, values?: object): asserts holds {
  if (holds) return;
  throw new InvariantError(`invariant violated: ${invariant}${values ? ` ${JSON.stringify(values)}` : ''}`);
}
