import type { Api } from '../api.ts';
import type { Complete } from '../schema.ts';
import { codeOf } from './errors.ts';

/** Builds the API's error response for a request, or rethrows `error` if the API has none. */
export function rejectionFor<Request, Response>(
  api: Api<Request, Response>,
  request: Request,
  error: unknown,
): Response {
  const message = error instanceof Error ? error.message : String(error);
  const response = api.errorResponse?.(request as Complete<Request>, { code: codeOf(error), message });
  if (response === undefined) throw error;
  return response;
}
