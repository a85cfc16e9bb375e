import type { MetadataImage } from '../metadata/image.ts';
import { leadsTo } from '../platform/text/address.ts';
import type { HttpCall, HttpRoute } from '../transport/http-router.ts';
import { StaticFiles } from '../transport/static-files.ts';
import { NODE_LISTENER } from './listener-config.ts';

/**
 * The page runs no script but its own, asks nobody but the node that served it and those given here, and cannot be put
 * into the frame of another page.
 */
const policy = (...nodes: readonly string[]): string =>
  [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self' data:",
    ["connect-src 'self'", ...nodes].join(' '),
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');

const HEADERS = {
  'content-security-policy': policy(),
  'cross-origin-opener-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
};

/** The web console: static files, since its page asks the cluster over WebSockets as any client does. */
export function consoleRoutes(folder: string, image: () => Pick<MetadataImage, 'brokers'>): HttpRoute[] {
  const files = new StaticFiles(folder, HEADERS);
  return [
    {
      method: 'GET',
      path: '/',
      async answer(call) {
        const answer = await files.answer('index.html', call.headers);
        const headers = { ...answer.headers, 'content-security-policy': policy(...nodesFor(call, image())) };
        return { ...answer, headers };
      },
    },
    {
      method: 'GET',
      path: '/console/:file',
      answer: ({ headers, params: { file = '' } }) => files.answer(file, headers),
    },
  ];
}

/** A policy cannot name an IPv6 address. */
const NAMEABLE = /^[\w.-]+$/;

/**
 * The nodes that a page may ask while its own is down. One that came through a proxy does not reach them, and is not told
 * of them.
 */
function nodesFor(
  { headers: { host = '' }, isEncrypted }: Pick<HttpCall, 'headers' | 'isEncrypted'>,
  { brokers }: Pick<MetadataImage, 'brokers'>,
): string[] {
  const [http, ws] = isEncrypted ? ['https', 'wss'] : ['http', 'ws'];
  const page = `${http}://${host}`;
  const nodes = [...brokers.values()].flatMap(({ listeners }) =>
    listeners.filter(({ name }) => name === NODE_LISTENER),
  );
  if (!URL.canParse(page) || !nodes.some((node) => leadsTo(page, node.host, node.port))) return [];
  return nodes
    .filter((node) => NAMEABLE.test(node.host))
    .flatMap((node) => [`${http}://${node.host}:${node.port}`, `${ws}://${node.host}:${node.port}`]);
}
