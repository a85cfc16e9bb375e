import { asError } from '../../../core/platform/as-error.ts';
import { SinkError } from '../errors.ts';
import { AccessDenied } from './write-once-store.ts';

/** A failed request. */
export interface Rejection {
  readonly status: unknown;
  readonly isPermanent: boolean;
  /** The error to report, which must be safe to log. */
  readonly cause: Error;
}

/**
 * Returns a wrapper for bucket requests that converts permanent failures to a `SinkError`. An `expected`
 * error status is returned instead of thrown.
 */
export const bucketRequester =
  (bucket: string, rejectionOf: (error: Error) => Rejection) =>
  async <Result, Expected extends number = never>(
    request: () => Promise<Result>,
    expected?: Expected,
  ): Promise<Result | Expected> => {
    try {
      return await request();
    } catch (error) {
      const { status, isPermanent, cause } = rejectionOf(asError(error));
      if (status === expected && expected !== undefined) return expected;
      if (!isPermanent) throw cause;
      const message = `bucket ${bucket}: ${cause.message}`;
      if (status === 403) throw new AccessDenied(message, { cause });
      throw new SinkError('STORE_REFUSES', message, { cause });
    }
  };
