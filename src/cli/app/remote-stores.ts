/** Names stores, and finds those that may belong to production. A development node would drain or overwrite them. */

import { isLoopback } from '../../core/platform/text/address.ts';

/** The keys of a source or sink that locate its store. */
interface Store {
  readonly kind: string;
  readonly url?: string | readonly string[] | undefined;
  readonly endpoint?: string | undefined;
}

/** Names the stores that are not on this machine, without their credentials. */
export function remoteStores(stores: readonly Store[], env: NodeJS.ProcessEnv): string[] {
  const names = stores.flatMap(({ kind, endpoint, url = endpoint }) => {
    // An object store without an endpoint is in its cloud. Other connectors reject a missing URL themselves.
    if (!url) return kind === 's3' || kind === 'gcs' ? [kind] : [];
    return [url]
      .flat()
      .flatMap((each) => (kind === 'hdfs' ? each.split(/\s*,\s*/) : each))
      .flatMap((each) => hostsOf(each, env))
      .filter((host) => !isLoopback(host) && !/^(\/|%2f)/i.test(host))
      .map((host) => `${kind} at ${/^([\w.-]+|\[[\w:]+\])$/.test(host) ? host : 'an unknown host'}`);
  });
  return [...new Set(names)];
}

/** `URL` rejects the list of hosts that PostgreSQL allows. A host can also be the directory of a Unix socket. */
function hostsOf(url: string, env: NodeJS.ProcessEnv): string[] {
  const [, authority = '?', query] = /^\w+:\/\/(?:[^/?#]*@)?([^/?#]*)[^?]*(.*)$/s.exec(url) ?? [];
  const inQuery = url.startsWith('postgres') && new URLSearchParams(query).getAll('host').at(-1);
  return (inQuery || authority.replace(/:\d*(?=,|$)/g, '') || env.PGHOST || 'localhost').split(',');
}

/** Names a PostgreSQL database without its credentials, such as `shop at db.example.org:5432`. */
export function databaseName(url: string, env: NodeJS.ProcessEnv): string {
  // An unescaped password can contain any character, so nothing before the last @ is shown.
  const [, authority, name] = /^\w+:\/\/(?:.*@)?([\w.:,[\]%-]*)(?:\/([\w.%-]*))?(?:\?.*)?$/s.exec(url) ?? [];
  if (authority === undefined) return 'of an invalid URL';
  return `${name ? `${name} ` : ''}at ${authority || hostsOf(url, env).join(',')}`;
}
