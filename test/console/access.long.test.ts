/** Logins and ACLs in the console, on a node that requires authentication. */

import { SignJWT } from 'jose';
import { expect, onTestFinished, test } from 'vitest';
import { entriesOf, type Grant, recordOf } from '../../src/client/admin/roles.ts';
import { Odradek } from '../../src/client/node.ts';
import { chromium, launch } from '../browser/support/chromium.ts';
import { startDev } from '../cli/support/dev.ts';
import { accessibilityViolationsOf } from './accessibility.ts';

const SECRET = 's'.repeat(32);
const PASSWORD = 'in wonderland';

const tokenFor = (lifetime: string) =>
  new SignJWT({ sub: 'alice', aud: 'odradek' })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime(lifetime)
    .sign(Buffer.from(SECRET));

async function openConsole(route: string) {
  const { bootstrap } = await startDev(
    ...[
      'acls=true',
      'loginRequired=true',
      'superUsers=User:alice',
      `clusterSecret=${SECRET}`,
      `oauthBearer.secret=${SECRET}`,
      'oauthBearer.expectedAudience=odradek',
    ].map((setting) => `security.${setting}`),
  );
  const token = await tokenFor('1h');
  const client = new Odradek({ bootstrap, sasl: { token: () => token } });
  const browser = await launch();
  onTestFinished(async () => void (await Promise.all([client.close(), browser.close()])));
  const admin = client.admin();
  await admin.setPassword('alice', PASSWORD);
  const page = await browser.newPage();
  await page.goto(`${bootstrap.replace('ws', 'http')}/#/${route}`);
  const dialog = page.getByRole('dialog');
  const logIn = async ({ isKept = true, withToken = false, lifetime = '1h' } = {}) => {
    if (withToken) await dialog.getByLabel('Method').selectOption('OAuth token');
    else await dialog.getByLabel('User', { exact: true }).fill('alice');
    await dialog
      .getByLabel(withToken ? 'Token' : 'Password', { exact: true })
      .fill(withToken ? await tokenFor(lifetime) : PASSWORD);
    await dialog.getByLabel('Stay logged in').setChecked(isKept);
    await dialog.getByRole('button', { name: 'Log in' }).click();
    await page.getByRole('button', { name: 'Log out' }).waitFor();
  };
  return { admin, page, dialog, logIn };
}

test.skipIf(!chromium)('a login survives a reload without the password, until it ends', async () => {
  const { admin, page, dialog, logIn } = await openConsole('schemas');
  const stored = () =>
    page.evaluate<string>('Object.values({ ...localStorage, ...sessionStorage }).join() + document.cookie');
  const expectLoggedIn = async () => {
    // The schema registry authenticates over HTTP.
    const [subjects] = await Promise.all([page.waitForResponse(/registry\/subjects/), page.reload()]);
    expect(subjects.status()).toBe(200);
    await page.getByRole('button', { name: 'Log out' }).waitFor();
  };
  const expectLoggedOut = async () => {
    await dialog.waitFor();
    expect(await stored()).toBe('');
  };

  // The page has already asked the registry, whose 401 must not open the browser's own password dialog.
  await logIn();
  expect(await stored()).toContain('alice');
  expect(await stored()).not.toMatch(new RegExp(`${PASSWORD}|${btoa(PASSWORD)}`));
  await expectLoggedIn();
  await expectLoggedIn();
  await page.getByRole('button', { name: 'Log out alice' }).click();
  await expectLoggedOut();

  await logIn();
  await admin.setPassword('alice', PASSWORD);
  await page.reload();
  await expectLoggedOut();

  await logIn({ isKept: false });
  await page.reload();
  await expectLoggedOut();

  await logIn({ withToken: true });
  await expectLoggedIn();
  expect(await stored()).not.toContain('eyJhbGci');
  await admin.endSessions('User:alice');
  await expectLoggedOut();
});

test.skipIf(!chromium)('ACLs are grouped by principal, searched, and removed by operation', async () => {
  const { admin, page, dialog, logIn } = await openConsole('access');
  const allow = { permission: 'allow', resource: 'topic' } as const;
  await admin.createAcls([
    ...['tenant-10', 'tenant-2', 'mailer'].flatMap((user) =>
      ['emails', 'emails.status', 'dlq.emails'].flatMap((name) =>
        (['read', 'write', 'describeConfigs'] as const).map((operation) => ({
          ...allow,
          principal: `User:${user}`,
          name,
          operation,
        })),
      ),
    ),
    { ...allow, principal: 'User:*', name: 'emails.status', operation: 'read', keys: '{sub}/*' },
    { ...allow, permission: 'deny', principal: 'User:mailer', name: 'payroll', operation: 'all' },
    {
      permission: 'deny',
      principal: 'User:mailer',
      resource: 'transactionalId',
      name: '__odradek.role:worker=emails',
      operation: 'describe',
    },
  ]);
  await logIn();
  const texts = (selector: string) => expect.poll(() => page.locator(selector).allTextContents());
  await texts('summary b').toEqual(['all users', 'mailer', 'tenant-2', 'tenant-10']);
  await page.getByText('mailer').click();
  await texts('.operations').toEqual([...Array(3).fill('describeConfigs, read, write'), 'all', '–']);
  expect(await accessibilityViolationsOf(page)).toEqual([]);

  await page.getByLabel('Search permissions').fill('tenant-2 dlq');
  await texts('summary b').toEqual(['tenant-2']);
  expect(page.url()).toContain('q=tenant-2+dlq');
  await page.getByRole('button', { name: 'Remove the entries of User:tenant-2 on topic dlq.emails' }).click();
  await dialog.getByLabel('allow read').uncheck();
  await dialog.getByRole('button', { name: 'Remove' }).click();
  await texts('.operations').toEqual(['read']);
  expect(await admin.listAcls()).toHaveLength(27);
});

test.skipIf(!chromium)('an expired token leads to the login dialog, also after a reload', async () => {
  const { page, dialog, logIn } = await openConsole('topics');
  const expectLoginDialog = async () => {
    await dialog.getByText('Your login has expired').waitFor();
    expect(await page.evaluate('sessionStorage.length')).toBe(0);
    expect(await page.getByText('No node is responding').count()).toBe(0);
  };
  await logIn({ withToken: true, lifetime: '12s' });
  const stored = await page.evaluate<string>('JSON.stringify(sessionStorage)');
  await expectLoginDialog();

  await page.evaluate(`void Object.assign(sessionStorage, ${stored})`);
  await page.reload();
  await expectLoginDialog();
  await logIn();
});

test.skipIf(!chromium)('revoking a role removes the entries that no other role needs', async () => {
  const { admin, page, dialog, logIn } = await openConsole('access');
  const consumerOf = (name: string) => {
    const grant: Grant = { role: 'consumer', name, group: ['g'] };
    return [recordOf('User:svc', grant), ...entriesOf('User:svc', grant)];
  };
  const unknownRole = {
    ...recordOf('User:svc', { role: 'caller', name: 'x' }),
    name: '__odradek.role:new=x',
  };
  await admin.createAcls([...consumerOf('chat'), ...consumerOf('orders'), unknownRole]);
  await logIn();
  await page.getByRole('button', { name: 'Revoke the role consumer chat, group g of User:svc' }).click();
  expect(await dialog.textContent()).toMatch(/removes 1 entry.*keeps 1 entry/);
  await dialog.getByRole('button', { name: 'Revoke' }).click();
  await dialog.waitFor({ state: 'detached' });
  const names = (entries: readonly { name: string }[]) => entries.map(({ name }) => name).sort();
  expect(names(await admin.listAcls())).toEqual(names(consumerOf('orders').slice(1)));
  await page.getByRole('button', { name: 'Revoke the role consumer chat' }).waitFor({ state: 'detached' });
  // This release cannot know which entries belong to the role of a newer one.
  expect(await page.getByRole('button', { name: 'new x' }).count()).toBe(0);
});
