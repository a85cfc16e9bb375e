/** The HTTP routes of single sign-on. They use no cookies, so a foreign page gains nothing by calling them. */

import type { HttpResponse } from '../../core/platform/ports.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import type { NodeConfig } from '../../core/server/config/config.ts';
import type { HttpRoute } from '../../core/transport/http/http-router.ts';
import type { SingleSignOn } from './single-sign-on.ts';

const json = (status: number, body: object): HttpResponse => ({
  status,
  body: JSON.stringify(body),
  contentType: 'application/json',
  headers: { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' },
});

export function consoleLoginRoutes(config: NodeConfig, context: BrokerContext): HttpRoute[] {
  const name = config.security.console.issuer;
  const provider: HttpRoute = {
    method: 'GET',
    path: '/console/login/provider',
    handle: () => json(200, { name }),
  };
  if (name === undefined) return [provider];
  let loaded: Promise<SingleSignOn> | undefined;
  const routeOf = (step: 'begin' | 'finish'): HttpRoute => ({
    method: 'POST',
    path: `/console/login/${step}`,
    bodyBytesMax: 16_384,
    async handle(call) {
      loaded ??= import('./single-sign-on.ts').then((all) => new all.SingleSignOn(config, context));
      return json(...(await (await loaded).handle(step, call)));
    },
  });
  return [provider, routeOf('begin'), routeOf('finish')];
}
