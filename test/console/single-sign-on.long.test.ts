/** Logins to a console that a load balancer serves from three nodes, under a path prefix. */

import { createServer, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { pipeline } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { chromium, collectPageErrors, launch } from '../browser/support/chromium.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { accessibilityViolationsOf } from './accessibility.ts';
import { CLIENT, listen, startProvider } from './support/provider.ts';

const PREFIX = '/tools/odradek';

/** Sends each request to the next port. To the nodes, the browser is on another machine, and uses `protocol`. */
async function startBalancer(protocol: string, ports: () => number[]): Promise<string> {
  let turn = 0;
  const targetOf = ({ url = '', method, headers }: IncomingMessage) => ({
    host: '127.0.0.1',
    port: ports()[turn++ % ports().length] as number,
    method,
    path: url.slice(PREFIX.length).replace(/^\/?/, '/'),
    headers: { ...headers, 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': protocol },
  });
  const server = createServer((incoming, response) => {
    if (!incoming.url?.startsWith(PREFIX)) return void response.end('Goodbye');
    const outgoing = request(targetOf(incoming), (reply) =>
      reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
    );
    incoming.pipe(outgoing).on('error', () => response.destroy());
  });
  server.on('upgrade', (incoming, socket) => {
    const { host, port, path, headers } = targetOf(incoming);
    const node = connect(port, host);
    node.write(
      [`GET ${path} HTTP/1.1`, ...Object.entries(headers).map((each) => each.join(': ')), '\r\n'].join(
        '\r\n',
      ),
    );
    pipeline(socket, node, socket, () => {});
  });
  return listen(server);
}

async function openConsole(protocol: string, nodes: 1 | 3, config = {}) {
  const down = new Set<number>();
  const origin = await startBalancer(protocol, (): number[] =>
    cluster.nodes.filter(({ id }) => !down.has(id)).map(({ url }) => Number(new URL(url).port)),
  );
  const base = `${origin}${PREFIX}/`;
  const { issuer } = await startProvider(base);
  const cluster = await startCluster({
    nodes,
    config: {
      ...config,
      allowedOrigins: [origin],
      security: {
        ...security,
        trustedProxies: ['127.0.0.1'],
        issuers: { staff: issuer },
        console: { ...CLIENT, issuer: 'staff', logoutUrl: `${origin}/goodbye` },
      },
    },
  });
  const browser = await launch();
  onTestFinished(() => browser.close().then(() => cluster.stop()));
  const admin = cluster.client(owner).admin();
  await admin.setPassword('admin', 'secret');
  const page = await browser.newPage();
  const button = (name: string) => page.getByRole('button', { name });
  const logInWithPassword = async () => {
    await page.getByLabel('User', { exact: true }).fill('admin');
    await page.getByLabel('Password', { exact: true }).fill('secret');
    await page.keyboard.press('Enter');
    await button('Log out admin').waitFor();
  };
  return { cluster, down, admin, base, page, button, logInWithPassword };
}

test.skipIf(!chromium)(
  'single sign-on returns to a deep link, survives a failover, and can be ended',
  async () => {
    const { cluster, down, admin, base, page, button } = await openConsole('https', 3);
    for (const name of ['orders', 'payroll']) await admin.createTopic({ name, partitions: 1 });
    await admin.createAcls([
      {
        permission: 'allow',
        principal: 'Group@staff:support',
        resource: 'topic',
        name: 'orders',
        operation: 'read',
      },
    ]);
    const errors = collectPageErrors(page);
    const orders = page.getByRole('link', { name: 'orders' });

    await page.goto(`${base}?error=call+this+number&state=x`);
    await page.getByText('this tab did not begin the login').waitFor();
    await page.goto(`${base}#/topics?q=r`);
    await button('Continue with staff').click();
    await button('Deny').click();
    await page.getByText('access_denied: <i>not assigned</i>').waitFor();
    await button('Continue with staff').waitFor();
    expect(await accessibilityViolationsOf(page)).toEqual([]);

    await button('Continue with staff').click();
    await page.getByLabel('Account').fill('ada');
    await button('Sign in').click();
    await orders.waitFor();
    expect(page.url()).toBe(`${base}#/topics?q=r`);
    expect(await page.getByText('payroll').count()).toBe(0);
    expect(await page.evaluate('Object.keys(sessionStorage).length + localStorage.length')).toBe(1);
    expect(errors.filter((error) => !error.includes('403'))).toEqual([]);

    down.add(cluster.controller.id);
    await cluster.controller.kill();
    await page.reload();
    await orders.waitFor();

    await admin.endSessions('User@staff:ada@example.com');
    await page.getByText('Your login has expired or was ended').waitFor();
    // The provider still knows the user.
    await button('Continue with staff').click();
    await orders.waitFor();

    const stored = await page.evaluate<string>('JSON.stringify(sessionStorage)');
    await button('Log out ada@example.com').click();
    await page.getByText('Goodbye').waitFor();
    await page.evaluate(`void Object.assign(sessionStorage, ${stored})`);
    await page.goto(base);
    await page.getByText('Your login has expired or was ended').waitFor();
  },
);

test.skipIf(!chromium)(
  'without TLS, a password gets a session, and single sign-on says what it requires',
  async () => {
    const { base, page, button, logInWithPassword } = await openConsole('http', 1);
    await page.goto(base);
    await button('Continue with staff').click();
    await page.getByText('single sign-on requires HTTPS').waitFor();
    await logInWithPassword();
    await page.reload();
    await page.getByRole('link', { name: 'Access' }).waitFor();
  },
);

test.skipIf(!chromium)('below the feature level, a password works and nothing is stored', async () => {
  const { base, page, button, logInWithPassword } = await openConsole('https', 1, { catalogueVersion: 23 });
  await page.goto(base);
  await button('Continue with staff').click();
  await page.getByText('single sign-on requires feature level 24').waitFor();
  await logInWithPassword();
  await page.getByText('until the tab reloads: sessions require feature level 24').waitFor();
  await page.getByRole('link', { name: 'Access' }).click();
  await page.getByRole('table', { name: 'Users' }).getByText('admin').waitFor();
  expect(await page.getByRole('alert').allTextContents()).toEqual([]);
  expect(await page.evaluate('sessionStorage.length')).toBe(0);
});
