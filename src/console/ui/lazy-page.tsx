import { signal } from '@preact/signals';
import type { ComponentType } from 'preact';
import { useEffect } from 'preact/hooks';
import { Failure } from './failure.tsx';

/** The delay before a page's code is preloaded, which lets the first page render first. */
const SOON_MS = 3_000;

/**
 * Returns a component that downloads a page's code on first use. The code is also preloaded shortly after
 * startup, so that the page still opens if the node that serves the console goes down later.
 */
export function lazyPage(load: () => Promise<ComponentType>): ComponentType {
  const loaded = signal<{ readonly Page: ComponentType } | undefined>(undefined);
  const error = signal<unknown>(undefined);
  const begin = () =>
    void load().then(
      (Page) => {
        loaded.value = { Page };
      },
      (reason) => {
        error.value = reason;
      },
    );
  setTimeout(begin, SOON_MS);
  return () => {
    useEffect(begin, []);
    if (loaded.value) return <loaded.value.Page />;
    return error.value === undefined ? <p class="waiting">Loading…</p> : <Failure error={error.value} />;
  };
}
