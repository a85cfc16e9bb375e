/** Applies the origin rules to a request, and authenticates it. */

import type { HttpRequest } from '../core/platform/ports.ts';
import { ANONYMOUS } from '../core/security/principal.ts';
import {
  BASIC_CHALLENGE,
  BEARER_CHALLENGE,
  type HttpSession,
  isFromPage,
  UNAUTHORIZED_BODY,
} from '../core/server/apis/auth/http-access.ts';
import { ISOLATED } from '../core/server/apis/auth/sessions.ts';
import { excerpt } from '../values/json.ts';
import { badRequest, HttpError, unavailable } from './errors.ts';
import type { Call, HttpApiHost } from './host.ts';
import type { Query } from './query.ts';

/** An EventSource cannot set headers, so a read may send its token in a cookie or in the query (RFC 6750). */
export const TOKEN_COOKIE = 'odradek_token';
export const TOKEN_PARAMETER = 'access_token';
/** A webhook provider sets no headers of our choice either, so its URL may have a token, or `name:password`. */
export const CREDENTIALS_PARAMETER = 'credentials';

const COOKIE = new RegExp(`(?:^|; *)${TOKEN_COOKIE}=([^;]+)`);

export async function authenticate(
  host: HttpApiHost,
  request: HttpRequest,
  listener: string,
  query: Query,
  isWebhook: boolean,
): Promise<HttpSession> {
  const { headers, subject, originTrust, isEncrypted, remote } = request;
  if (originTrust === 'foreign')
    throw new HttpError(
      403,
      'ORIGIN_NOT_ALLOWED',
      `the origin ${excerpt(headers.origin ?? '')} is not in allowedOrigins`,
    );
  query.exclusive(TOKEN_PARAMETER, CREDENTIALS_PARAMETER);
  const token = isWebhook ? query.text(TOKEN_PARAMETER) : tokenOf(request, query);
  const password = query.text(CREDENTIALS_PARAMETER);
  const authorization =
    headers.authorization ??
    (password ? `Basic ${Buffer.from(password).toString('base64')}` : token && `Bearer ${token}`);
  const principal = subject === undefined ? undefined : host.principalOf(subject);
  const session = await host.access.open(
    { remote, isEncrypted, principal, headers: authorization ? { authorization } : {} },
    listener,
  );
  if ('status' in session) {
    // The token may be valid, so the caller must not discard it.
    if (session.status === 503) throw unavailable(String(session.body).trim());
    // One connection must not try many passwords.
    const close = { connection: 'close' };
    if (session.status === 429)
      throw new HttpError(429, 'THROTTLING_QUOTA_EXCEEDED', String(session.body).trim(), close);
    const advice = session.body === UNAUTHORIZED_BODY ? '' : `: ${String(session.body).trim()}`;
    throw unauthenticated(request, `the credentials were not accepted${advice}`, close);
  }
  if (host.context.access.mustAuthenticate(session.from))
    throw unauthenticated(request, 'authenticate with a password, a bearer token or a client certificate');
  // After DNS rebinding, a foreign page is same-origin with the node, and its reads have no Origin header.
  const mayBeRebound =
    originTrust === 'unknownHost' &&
    !isEncrypted &&
    request.url.startsWith('/v1') &&
    request.method !== 'POST';
  if (mayBeRebound && session.from.caller.principal === ANONYMOUS)
    throw new HttpError(
      403,
      'ORIGIN_NOT_ALLOWED',
      `to read anonymously under this host name, add ${excerpt(`http://${headers.host}`)} to allowedOrigins`,
    );
  return session;
}

/** Returns the error for a request whose session has ended since it was authenticated. */
export function sessionError({
  host,
  request,
  from,
}: Pick<Call, 'host' | 'request' | 'from'>): HttpError | undefined {
  const reason = host.context.authenticator.sessions.endReasonOf(from.caller);
  if (reason === undefined) return undefined;
  return reason === ISOLATED ? unavailable(reason) : unauthenticated(request, reason);
}

/** @throws HttpError */
export function checkSession(call: Pick<Call, 'host' | 'request' | 'from'>): void {
  const error = sessionError(call);
  if (error) throw error;
}

/** Browsers attach cookies without the page's help, so a cookie never authorizes a write or an unlisted origin. */
function tokenOf({ method, headers, originTrust }: HttpRequest, query: Query): string | undefined {
  const token = query.text(TOKEN_PARAMETER);
  if (method !== 'POST')
    return token ?? (originTrust === 'wildcard' ? undefined : COOKIE.exec(headers.cookie ?? '')?.[1]);
  if (token !== undefined) throw badRequest('a write must send its token in the Authorization header');
  return undefined;
}

export function unauthenticated({ headers }: HttpRequest, message: string, extra = {}): HttpError {
  const challenge = isFromPage(headers) ? BEARER_CHALLENGE : `${BASIC_CHALLENGE}, ${BEARER_CHALLENGE}`;
  return new HttpError(401, 'SASL_AUTHENTICATION_FAILED', message, {
    'www-authenticate': challenge,
    ...extra,
  });
}
