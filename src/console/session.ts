/** The shared cluster client and the current user. */
import { signal } from '@preact/signals';
import { type ClusterDescription, Odradek, type SaslOptions } from '../client/browser.ts';
import { originsOf } from './origins.ts';
import { type Session, storedSession, storeSession } from './stored-login.ts';

const CLIENT_ID = 'odradek-console';
/** The timeout of admin requests. It is short so that errors appear quickly; pages retry on their next poll. */
const TIMEOUT_MS = 4_000;

/** The base URL of the console, including any path prefix added by a proxy. */
export const origin = `${location.origin}${location.pathname.replace(/\/[^/]*$/, '')}`;

type Credentials = SaslOptions | { readonly token: () => string };

/** The current user's display name. */
export const user = signal<string | undefined>(undefined);

const EXPIRED = 'Your login has expired or was ended. Log in again to continue.';

/** Why the user has to log in again. A page that reloads passes it to its successor in the history state. */
export const loginProblem = signal<string | undefined>(history.state?.loginProblem);
if (loginProblem.value) history.replaceState(null, '');

export const isLoginShown = signal(false);

export function showLogin(isShown: boolean): void {
  isLoginShown.value = isShown;
}

let credentials: Credentials | undefined;
/** Undefined if the page holds the user's own password or token instead. */
let session: Session | undefined;
let client = connect();

/**
 * Connects through the node that served the page, which proxies requests for other nodes. If that node is
 * down, the client tries the other nodes directly.
 */
export function connect(sasl?: Credentials): Odradek {
  const bootstrap = origin.replace(/^http/, 'ws');
  return new Odradek({
    bootstrap,
    oneAddress: true,
    allJobs: true,
    clientId: CLIENT_ID,
    json: { numbers: 'exact' },
    ...(sasl && { sasl }),
  });
}

export const theClient = (): Odradek => client;

export const admin = (of = client) => of.admin({ timeoutMs: TIMEOUT_MS });

/** Replaces the shared client by one with these credentials. */
export function actAs(name: string, sasl: Credentials): void {
  void client.close();
  [client, credentials, loginProblem.value, user.value] = [connect(sasl), sasl, undefined, name];
}

export function enterSession(entered: Session, isKept: boolean): void {
  const { name, username, password } = entered;
  session = entered;
  storeSession(origin, isKept ? entered : undefined);
  actAs(name, { username, password });
}

/** Continues the session from before a reload. If it has ended, the first poll leads to `logOutIfRejected`. */
export function restoreSession(): void {
  const stored = storedSession(origin);
  if (stored) enterSession(stored, true);
}

/** The client retries an expired token for a while, so its rejection may be only the cause of a timeout. */
function isRejection(error: unknown): boolean {
  const { code, cause } = Object(error);
  return /SASL/.test(code) || (cause !== undefined && isRejection(cause));
}

/** Ends the session with `end`, and reloads the page to discard the credentials and all data that the user loaded. */
export async function logOut(
  brokers: ClusterDescription['brokers'],
  end: () => Promise<void>,
): Promise<void> {
  forget();
  try {
    if (session) await end();
  } catch (error) {
    if (!isRejection(error))
      return reload(
        brokers,
        'This tab is logged out, but the cluster did not confirm the end of its session.',
      );
  }
  if (!session?.logoutUrl) return reload(brokers);
  // The back button could otherwise restore the page with its data.
  addEventListener('pageshow', () => location.reload());
  location.replace(session.logoutUrl);
}

/** Logs out if `error` means that the cluster no longer accepts the login. `brokers` are the last known nodes. */
export function logOutIfRejected(error: unknown, brokers: ClusterDescription['brokers']): void {
  if (!credentials || !isRejection(error)) return;
  forget();
  reload(brokers, EXPIRED);
}

function forget(): void {
  credentials = undefined;
  storeSession(origin, undefined);
}

function reload(brokers: ClusterDescription['brokers'], loginProblem?: string): void {
  const [first = origin] = originsOf(origin, brokers);
  history.replaceState({ loginProblem }, '');
  if (first === origin) location.reload();
  else location.assign(`${first}/${location.hash}`);
}

async function origins(): Promise<string[]> {
  const { brokers } = await admin().describeCluster();
  return originsOf(origin, brokers);
}

/** Returns the schema registry URLs and the HTTP Authorization header for the current user. */
export async function registry(): Promise<{ url: string; headers: Record<string, string> }> {
  const headers = credentials ? { authorization: authorization(credentials) } : {};
  const urls = (await origins()).map((each) => `${each}/registry`);
  return { url: urls.join(','), headers };
}

function authorization(sasl: Credentials): string {
  if ('token' in sasl) return `Bearer ${sasl.token()}`;
  const bytes = new TextEncoder().encode(`${sasl.username}:${sasl.password}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}
