/** Keeps one client for the signed-in user, and gives it to the hooks. */

import {
  createContext,
  createElement,
  type ReactElement,
  type ReactNode,
  useContext,
  useEffect,
  useInsertionEffect,
  useMemo,
  useState,
} from 'react';
import { ClientError, type LiveOptions, OdradekLive } from '../../client/live/node.ts';

/** The props of `OdradekProvider`: the options of `OdradekLive`, and the user. */
export interface OdradekProviderProps extends LiveOptions {
  /**
   * Identifies the signed-in user, and is required with `sasl`. When it changes, the provider replaces its client and
   * all hooks start empty. With `sasl`, null or undefined means that nobody is signed in, so there is no client.
   */
  readonly userId?: string | number | null | undefined;
  /** The components that use the hooks. */
  readonly children?: ReactNode;
}

/** A client that tells the hooks about a new token, because a closed reader cannot reopen by itself. */
export class ProvidedClient extends OdradekLive {
  readonly refreshListeners = new Set<() => void>();

  override async refreshToken(): Promise<void> {
    await super.refreshToken();
    if (!this.closed) for (const listener of [...this.refreshListeners]) listener();
  }
}

interface Session {
  /** Undefined on the server, before the first effect, and while nobody is signed in. */
  readonly client: ProvidedClient | undefined;
  readonly isSignedOut: boolean;
}

/** Returns a text that is equal for equal props or options. It ignores functions, which are new in each render. */
export const comparable = (value: unknown): string =>
  JSON.stringify(value, (_, each) => (typeof each === 'bigint' ? `${each}n` : each));

const SessionContext = createContext<Session | undefined>(undefined);

/**
 * Provides a client to the hooks below it. The client connects when a hook first needs it, never on the server, and
 * closes when the provider unmounts. Props are compared by value, so they can be written inline.
 *
 * @throws ClientError `INVALID_CONFIG` for an invalid prop
 */
export function OdradekProvider(props: OdradekProviderProps): ReactElement {
  // The hook is tested instead of the version, which preact/compat understates.
  if (typeof useInsertionEffect !== 'function')
    throw new ClientError(
      'INVALID_CONFIG',
      'odradek/react requires React 18 or later: npm install react@latest',
    );
  const { children, userId, ...options } = props;
  const { sasl } = options;
  // Without it, the next user would get the connection and the rows of the previous one.
  if (sasl && !('userId' in props))
    throw new ClientError('INVALID_CONFIG', 'OdradekProvider: sasl requires the prop userId');
  const isSignedOut = Boolean(sasl) && (userId ?? null) === null;
  const key = comparable([userId, options]);

  // Each user has a slot of its own, so that a closing client cannot get the token of the next user.
  const slot = useMemo(() => ({ options }), [key]);
  useInsertionEffect(() => {
    slot.options = options;
  });

  const [opened, setOpened] = useState<{ slot: object; client: ProvidedClient }>();
  useEffect(() => {
    if (isSignedOut) return;
    const token = () => (slot.options.sasl as NonNullable<typeof sasl>).token();
    const client = new ProvidedClient({
      ...options,
      ...(typeof sasl?.token === 'function' && { sasl: { token } }),
    });
    setOpened({ slot, client });
    return () => {
      setOpened(undefined);
      void client.close();
    };
  }, [slot]);

  // React renders with the new user before it runs the effect.
  const client = opened?.slot === slot ? opened.client : undefined;
  const value = useMemo(() => ({ client, isSignedOut }), [client, isSignedOut]);
  return createElement(SessionContext.Provider, { value }, children);
}

export function useSession(): Session {
  const session = useContext(SessionContext);
  if (session) return session;
  throw new ClientError(
    'INVALID_CONFIG',
    'the hooks of odradek/react require an <OdradekProvider> above them',
  );
}

/**
 * Returns the provider's client, for `send`, `get` and `refreshToken`. It is undefined on the server, during the first
 * render, and while nobody is signed in. Its `refreshToken` also reopens the hooks that a sign-out or a denial closed.
 */
export const useOdradek = (): OdradekLive | undefined => useSession().client;
