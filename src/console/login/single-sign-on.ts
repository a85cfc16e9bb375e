/** The browser's part of a login through OpenID Connect. The node talks to the provider, so no token reaches the page. */

import { route } from '../navigation.ts';
import { parseRoute } from '../route.ts';
import { enterSession, loginProblem, origin } from '../session.ts';
import type { Session } from '../stored-login.ts';

interface Pending {
  readonly verifier: string;
  /** The route to return to. */
  readonly hash: string;
  readonly isKept: boolean;
}

const PENDING_KEY = `odradek.pending-login ${origin}`;
const redirectUri = `${origin}/`;
/** Longer than the node waits for the provider and the controller together. */
const TIMEOUT_MS = 30_000;

async function call<Result>(step: string, body?: object): Promise<Result> {
  const response = await fetch(`${origin}/console/login/${step}`, {
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...(body && {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }),
  });
  if (response.ok) return response.json();
  // The error page of a proxy is no JSON.
  const { message = `HTTP ${response.status}` } = await response.json().catch(() => ({}));
  throw new Error(message);
}

/** Returns undefined if the node offers no single sign-on. */
export const providerName = (): Promise<string | undefined> =>
  call<{ name?: string }>('provider').then(
    ({ name }) => name,
    () => undefined,
  );

/** Sends the user to the provider. */
export async function beginSingleSignOn(isKept: boolean): Promise<void> {
  const { url, verifier } = await call<{ url: string; verifier: string }>('begin', { redirectUri });
  const pending: Pending = { verifier, hash: location.hash, isKept };
  sessionStorage.setItem(PENDING_KEY, JSON.stringify(pending));
  location.assign(url);
}

/** Handles the return from the provider. A failure becomes the `loginProblem`. */
export async function finishSingleSignOn(): Promise<void> {
  const query = location.search;
  try {
    const pending: Pending | null = JSON.parse(sessionStorage.getItem(PENDING_KEY) ?? 'null');
    sessionStorage.removeItem(PENDING_KEY);
    history.replaceState(null, '', redirectUri + (pending?.hash ?? ''));
    route.value = parseRoute(location.hash);
    // A link from somebody else must neither log the user in nor choose the text of the error.
    if (!pending) throw new Error('this tab did not begin the login');
    const session = await call<Session>('finish', { redirectUri, verifier: pending.verifier, query });
    enterSession(session, pending.isKept);
  } catch (error) {
    loginProblem.value = `Single sign-on failed: ${(error as Error).message}`;
  }
}
