/** Adapts a table or subscription to React's `useSyncExternalStore`. */

import type { LiveError, LiveStatus, OdradekLive } from '../../client/live/node.ts';
import { browserTimers } from '../../core/platform/browser.ts';
import { consoleLogger } from '../../core/platform/logging/console-logger.ts';
import type { Timer } from '../../core/platform/ports.ts';
import type { ProvidedClient } from './provider.ts';

/** React renders each change of an external store at once, so changes are collected for about one frame. */
const RENDER_DELAY_MS = 16;

/** What every hook returns beside its data. */
export interface ReaderView {
  /**
   * `connecting` until the first load is complete, and on the server. `closed` after a fatal error, while nobody is
   * signed in, and while the hook has nothing to read.
   */
  readonly status: LiveStatus;
  /** The reason why the hook is not `live`, if there is one. */
  readonly error: LiveError | undefined;
}

/** An open table or subscription. */
export interface Reader<Data> {
  view(): Data & ReaderView;
  close(): void;
}

/** Opens a reader, which calls `onChange` whenever its view may have changed. */
export type OpenReader<Data> = (client: OdradekLive, onChange: () => void) => Reader<Data>;

interface Store<Data> {
  subscribe(listener: () => void): () => void;
  getSnapshot(): Data & ReaderView;
}

/**
 * Returns a store for one component. Creating it has no side effects, because React may discard a render. The reader
 * is open, and its data is kept, only while React is subscribed.
 */
export function readerStore<Data>(
  client: ProvidedClient | undefined,
  initial: Data & ReaderView,
  open: OpenReader<Data>,
): Store<Data> {
  let snapshot = initial;
  return {
    getSnapshot: () => snapshot,
    subscribe(listener) {
      // When React shows a hidden tree again, a child's effect runs before the provider has replaced its client.
      if (!client || client.closed) return () => {};
      let reader: Reader<Data> | undefined;
      let timer: Timer | undefined;
      const publish = () => {
        timer = undefined;
        if (!reader) return;
        const view = reader.view();
        snapshot = isDenial(view.error) ? { ...initial, status: view.status, error: view.error } : view;
        listener();
      };
      const schedule = () => {
        timer ??= browserTimers.set(RENDER_DELAY_MS, publish);
      };
      const start = () => {
        try {
          reader = open(client, schedule);
        } catch (error) {
          consoleLogger.warn({ err: error }, 'A hook cannot start to read');
          snapshot = { ...initial, status: 'closed', error: error as Error };
          listener();
        }
      };
      // A new token cannot repair any other failure, and starting again could skip records.
      const restartIfDenied = () => {
        const view = reader?.view();
        if (view?.status !== 'closed' || !isDenial(view.error)) return;
        reader?.close();
        start();
        schedule();
      };
      start();
      client.refreshListeners.add(restartIfDenied);
      return () => {
        client.refreshListeners.delete(restartIfDenied);
        reader?.close();
        reader = undefined;
        if (timer) browserTimers.clear(timer);
        snapshot = initial;
      };
    },
  };
}

export const codeOf = (error: unknown): string => Object(error).code;

/** Returns whether an error means that the user may no longer see what was read. */
export const isDenial = (error: unknown): boolean =>
  ['TOPIC_AUTHORIZATION_FAILED', 'SASL_AUTHENTICATION_FAILED'].includes(codeOf(error));
