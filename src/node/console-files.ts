import type { MetadataImage } from '../core/cluster/metadata/image.ts';
import { pointsTo } from '../core/platform/text/address.ts';
import { NODE_LISTENER } from '../core/server/config/listener-config.ts';
import type { HttpCall, HttpRoute } from '../core/transport/http/http-router.ts';
import { StaticFiles } from '../core/transport/http/static-files.ts';

/**
 * The console's Content Security Policy: the page runs only its own scripts, connects only to its origin and
 * to `nodes`, and cannot be framed.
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

/** Serves the web console. It needs only static files, because the page is an ordinary WebSocket client. */
export function consoleRoutes(directory: string, image: () => Pick<MetadataImage, 'brokers'>): HttpRoute[] {
  const files = new StaticFiles(directory, HEADERS);
  return [
    {
      method: 'GET',
      path: '/',
      async handle(call) {
        const page = await files.handle('index.html', call.headers);
        const headers = { ...page.headers, 'content-security-policy': policy(...nodesFor(call, image())) };
        return { ...page, headers };
      },
    },
    {
      method: 'GET',
      path: '/console/:file',
      handle: ({ headers, params: { file = '' } }) => files.handle(file, headers),
    },
  ];
}

/** Matches the hosts that a Content Security Policy can list, which excludes IPv6 addresses. */
const NAMEABLE = /^[\w.-]+$/;

/**
 * Returns the node URLs that the console may fail over to. A page loaded through a proxy cannot reach them,
 * so they are not disclosed to it.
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
  if (!URL.canParse(page) || !nodes.some((node) => pointsTo(page, node.host, node.port))) return [];
  return nodes
    .filter((node) => NAMEABLE.test(node.host))
    .flatMap((node) => [`${http}://${node.host}:${node.port}`, `${ws}://${node.host}:${node.port}`]);
}
