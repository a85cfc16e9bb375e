import { asError } from '../../platform/as-error.ts';
import { SinkError } from '../errors.ts';
import { AccessDenied } from './object-store.ts';

/** The HTTP status of a failed request, and a reason if the failure is permanent. */
export type Rejection = readonly [status: unknown, reason: string | undefined];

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
      const [status, reason] = rejectionOf(asError(error));
      if (status === expected && expected !== undefined) return expected;
      if (reason === undefined) throw error;
      const message = `bucket ${bucket}: ${reason}`;
      if (status === 403) throw new AccessDenied(message, { cause: error });
      throw new SinkError('STORE_REFUSES', message, { cause: error });
    }
  };
