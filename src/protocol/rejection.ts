import type { Api } from './api.ts';
import { codeOf } from './errors.ts';
import type { Complete } from './schema.ts';

/** Returns the response by which an API refuses a request as a whole. Throws the error if there is none. */
export function rejectionFor<Request, Response>(
  api: Api<Request, Response>,
  request: Request,
  error: unknown,
): Response {
  const message = error instanceof Error ? error.message : String(error);
  const response = api.refusal?.(request as Complete<Request>, { code: codeOf(error), message });
  if (response === undefined) throw error;
  return response;
}
