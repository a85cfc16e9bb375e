/** Keeps a login across reloads, in the storage of this browser tab. It never stores a user's password or token. */

/** A console session: a random SCRAM credential, which expires in the cluster and can be revoked there. */
export interface Session {
  /** The user's display name. */
  readonly name: string;
  readonly username: string;
  readonly password: string;
  /** The page that logs the user out of the OpenID Connect provider. */
  readonly logoutUrl?: string;
}

/** A proxy can serve the consoles of several clusters under one origin. */
const keyOf = (url: string) => `odradek.login ${url}`;

/** Stores the session for the console at `url`, or removes it. */
export function storeSession(url: string, session: Session | undefined): void {
  try {
    if (session) sessionStorage.setItem(keyOf(url), JSON.stringify(session));
    else sessionStorage.removeItem(keyOf(url));
  } catch {
    // The browser blocks storage, so a reload asks for a login again.
  }
}

export function storedSession(url: string): Session | undefined {
  try {
    const session = JSON.parse(sessionStorage.getItem(keyOf(url)) ?? '{}');
    if (session.username) return session;
  } catch {
    // Unreadable storage holds no session.
  }
  // This also removes the salted password or token that an earlier release stored.
  storeSession(url, undefined);
  return undefined;
}
