/** The shared cluster client and the current user. */
import { signal } from '@preact/signals';
import { type ClusterDescription, Odradek, type SaslOptions } from '../client/browser.ts';
import { SALTED_PASSWORD } from '../protocol/scram.ts';
import { originsOf } from './origins.ts';
import { storedLogin, storeLogin } from './stored-login.ts';

const CLIENT_ID = 'odradek-console';
/** The timeout of admin requests. It is short so that errors appear quickly; pages retry on their next poll. */
const TIMEOUT_MS = 4_000;

/** The base URL of the console, including any path prefix added by a proxy. */
export const origin = `${location.origin}${location.pathname.replace(/\/[^/]*$/, '')}`;

type Credentials = SaslOptions | { readonly token: () => string };

/** The current user's display name. */
export const user = signal<string | undefined>(undefined);

/** The history state with which a page tells its successor why it reloaded. */
const REJECTED = 'login rejected';

/** True if the cluster has rejected the previous login, usually because its token has expired. */
export const isLoginExpired = signal(history.state === REJECTED);
if (isLoginExpired.value) history.replaceState(null, '');

let credentials: Credentials | undefined;
let client = connect();

/**
 * Connects through the node that served the page, which proxies requests for other nodes. If that node is
 * down, the client tries the other nodes directly.
 */
function connect(sasl?: Credentials): Odradek {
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

export const admin = () => client.admin({ timeoutMs: TIMEOUT_MS });

/**
 * Authenticates with a password or token, and replaces the shared client on success.
 * @throws KafkaError if authentication fails
 */
export async function logIn(
  secret: Pick<SaslOptions, 'username' | 'password'> | { readonly token: string },
  isKept: boolean,
): Promise<void> {
  const saltedPasswords = new Map<string, string>();
  const name = 'token' in secret ? 'token' : secret.username;
  const sasl = 'token' in secret ? { token: () => secret.token } : { ...secret, saltedPasswords };
  await authenticate(name, sasl, () => true);
  if (isKept)
    storeLogin(origin, { name, ...('token' in secret ? secret : { saltedPasswords: [...saltedPasswords] }) });
}

/** Continues the login from before a reload. If the cluster rejects it, the page starts logged out. */
export async function restoreLogin(): Promise<void> {
  const login = storedLogin(origin);
  if (!login) return;
  try {
    const sasl =
      'token' in login
        ? { token: () => login.token }
        : { username: login.name, password: '', saltedPasswords: new Map(login.saltedPasswords) };
    // An outage says nothing about the credentials.
    await authenticate(login.name, sasl, isRejection);
  } catch {
    storeLogin(origin, undefined);
    isLoginExpired.value = true;
  }
}

/** The client retries an expired token for a while, so its rejection may be only the cause of a timeout. */
function isRejection(error: unknown): boolean {
  const { code, cause } = Object(error);
  return /SASL/.test(code) || (cause !== undefined && isRejection(cause));
}

async function authenticate(
  name: string,
  sasl: Credentials,
  isFatal: (error: unknown) => boolean,
): Promise<void> {
  const next = connect(sasl);
  try {
    await next.admin({ timeoutMs: TIMEOUT_MS }).describeCluster();
  } catch (error) {
    if (isFatal(error)) {
      void next.close();
      throw error;
    }
  }
  void client.close();
  [client, credentials, isLoginExpired.value, user.value] = [next, sasl, false, name];
}

/** Removes the stored login, and reloads the page to discard the credentials and all data that the user loaded. */
export async function logOut(): Promise<void> {
  storeLogin(origin, undefined);
  reload(await origins().catch(() => []));
}

/** Logs out if `error` means that the cluster no longer accepts the login. `brokers` are the last known nodes. */
export function logOutIfRejected(error: unknown, brokers: ClusterDescription['brokers']): void {
  if (!credentials || !isRejection(error)) return;
  credentials = undefined;
  storeLogin(origin, undefined);
  history.replaceState(REJECTED, '');
  reload(originsOf(origin, brokers));
}

function reload([first = origin]: readonly string[]): void {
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
  const [salted] = sasl.saltedPasswords?.values() ?? [];
  const bytes = new TextEncoder().encode(`${sasl.username}:${sasl.password || SALTED_PASSWORD + salted}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}
