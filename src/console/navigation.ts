import { signal } from '@preact/signals';
import { linkTo, parseRoute } from './route.ts';

/** The current route, which follows links and the browser's back button. */
export const route = signal(parseRoute(location.hash));

addEventListener('hashchange', () => {
  route.value = parseRoute(location.hash);
});

/** Navigates to a route. With `replace`, it replaces the current history entry instead of adding one. */
export function go(
  path: readonly string[],
  query: Readonly<Record<string, string | number | undefined>> = {},
  { replace = false } = {},
): void {
  const link = linkTo(path, query);
  if (replace) {
    history.replaceState(null, '', link);
    route.value = parseRoute(link);
  } else location.hash = link;
}
