/**
 * CORS support. A browser exposes a cross-origin response to a page only if the response names the page's
 * origin (Fetch Standard, "CORS protocol").
 */

import type { HttpRequest, HttpResponse } from '../platform/ports.ts';

const REMEMBERED_S = 600;

/** Returns the response to a CORS preflight request, or undefined for any other request. */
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
