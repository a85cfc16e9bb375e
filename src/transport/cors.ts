/**
 * Lets pages of other origins read what is answered over HTTP. A browser hands an answer over only if it names the
 * origin of the page (Fetch Standard, "CORS protocol").
 */

import type { HttpRequest, HttpResponse } from '../platform/ports.ts';

const REMEMBERED_S = 600;

/** The answer to a browser that asks if a page may send a request; undefined if that is not the question. */
export function preflightAnswer({
  method,
  headers,
}: Pick<HttpRequest, 'method' | 'headers'>): HttpResponse | undefined {
  const asked = headers['access-control-request-method'];
  if (method !== 'OPTIONS' || asked === undefined) return undefined;
  const allowed = {
    'access-control-allow-methods': asked,
    'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
    'access-control-max-age': `${REMEMBERED_S}`,
  };
  return { status: 200, body: '', headers: allowed };
}

export const readableBy = (origin: string, answer: HttpResponse): HttpResponse => ({
  ...answer,
  headers: { ...answer.headers, 'access-control-allow-origin': origin, vary: 'origin' },
});
