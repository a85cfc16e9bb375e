/** The roles of `odradek acls grant`. The matrix's column `acls` runs the roles of streams and connectors. */

import { expect, onTestFinished, test } from 'vitest';
import {
  entriesOf,
  type Grant,
  grantIn,
  grantProblem,
  ROLES,
  recordOf,
} from '../../src/client/admin/roles.ts';
import { UnrecoverableError } from '../../src/client/node.ts';
import { queueTopicConfigs } from '../../src/queues/client/names.ts';
import { startCluster } from '../../src/testing/index.ts';
import { runBin } from './support/bin.ts';

async function setUp(grants: Readonly<Record<string, Grant>> = {}) {
  const cluster = await startCluster({
    config: { security: { acls: true, superUsers: ['User:ANONYMOUS'] } },
  });
  onTestFinished(() => cluster.stop());
  const admin = cluster.client().admin();
  for (const [user, grant] of Object.entries(grants)) {
    await admin.setPassword(user, 'a password');
    await admin.createAcls([recordOf(`User:${user}`, grant), ...entriesOf(`User:${user}`, grant)]);
  }
  return {
    cluster,
    admin,
    as: (username: string) => cluster.client({ sasl: { username, password: 'a password' } }),
    acls: (...args: string[]) => runBin('odradek', ['acls', ...args, '--bootstrap', cluster.bootstrap]),
  };
}

const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' };

test('revoke keeps what the other roles need, and removes the rest', async () => {
  const { admin, acls } = await setUp();
  const mailer = (...args: string[]) => acls(args[0] as string, 'User:mailer', ...args.slice(1));
  const worker = ['worker', 'mail', '--parent', 'a', '--parent', 'b'];
  const printed = await mailer('grant', ...worker, '--dry-run', '--json');
  const entries = entriesOf('User:mailer', { role: 'worker', name: 'mail', parent: ['a', 'b'] });
  expect(JSON.parse(printed.stdout)).toEqual(entries);
  expect(await admin.listAcls()).toEqual([]);

  await mailer('grant', 'caller', 'mail');
  const ofCaller = await admin.listAcls();
  expect((await mailer('grant', ...worker)).stdout).toBe(
    `granted User:mailer the role worker of mail: ${entries.length} entries\n`,
  );
  expect((await acls('roles')).stdout).toMatch(
    /User:mailer +worker +mail +--parent a --parent b +as granted\n/,
  );
  expect((await mailer('revoke', 'worker', 'mail')).stdout).toMatch(
    /kept \d+ entries for other roles: caller of mail\n$/,
  );
  expect(new Set(await admin.listAcls())).toEqual(new Set(ofCaller));
  expect(await mailer('revoke', 'worker', 'mail')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('User:mailer does not have the role worker of mail'),
  });

  const byKey = entriesOf('User:mailer', { role: 'job-progress', name: 'mail' });
  await admin.createAcls(byKey);
  await mailer('revoke', 'caller', 'mail');
  expect(await admin.listAcls()).toEqual(byKey);
}, 60_000);

test('roles shows where the real access differs, and a second grant repairs it', async () => {
  const { admin, acls } = await setUp({
    web: { role: 'adder', name: 'mail' },
    shop: { role: 'producer', name: 'orders' },
    ada: { role: 'viewer', name: '*' },
    ANONYMOUS: { role: 'backup', name: '*' },
  });
  await admin.deleteAcls({ principal: 'User:shop', resource: 'topic' });
  await admin.createAcls([
    {
      permission: 'deny',
      principal: 'User:*',
      operation: 'write',
      resource: 'topic',
      name: 'mail.h',
      pattern: 'prefixed',
    },
    { permission: 'allow', principal: 'User:ada', operation: 'delete', resource: 'topic', name: 'secret' },
  ]);
  const { stdout, stderr } = await acls('roles');
  for (const line of [
    /User:web +adder +mail +- +denied by 1 entry\n/,
    /User:shop +producer +orders +- +all entries missing\n/,
    /User:ada +viewer +\* +- +1 entry beyond its roles\n/,
    /User:ANONYMOUS +backup +\* +- +everything \(super user\)\n/,
    /User:ada +allow +delete +topic +secret/,
  ])
    expect(stdout).toMatch(line);
  expect(stderr).toContain('super users, who may do everything: User:ANONYMOUS');
  await acls('grant', 'User:shop', 'producer', 'orders');
  expect(await admin.listAcls({ principal: 'User:shop' })).toMatchObject([{ operation: 'write' }]);
  expect(await acls('revoke', 'User:ada', 'viewer', '*')).toMatchObject({ status: 0 });
}, 60_000);

test.each(['--replace', '--edition=2027'])(
  'a second grant removes access only with %s',
  async (flag) => {
    const { admin, acls } = await setUp({ shop: { role: 'source', name: 'shop', write: ['a'] } });
    const grant = (...flags: string[]) =>
      acls('grant', 'User:shop', 'source', 'shop', '--write', 'b', ...flags);
    const written = async () =>
      (await admin.listAcls({ operation: 'write' }))
        .map(({ name }) => name)
        .filter((name) => name.length === 1);
    const { stderr } = await grant();
    expect(await written()).toEqual(['a', 'b']);
    expect(stderr).toMatch(/an earlier grant.*--replace/);
    await grant(flag);
    expect(await written()).toEqual(['b']);
  },
  60_000,
);

test('grant warns of a principal that cannot match', async () => {
  const { acls } = await setUp();
  expect((await acls('grant', 'User@typo:*', 'end-users', 'inbox')).stderr).toMatch(/warning: .*typo/);
});

test('grant warns if a prefix opens the topics of others', async () => {
  const { admin, acls } = await setUp();
  await admin.createTopics([{ name: 'visits-raw' }, { name: 'visits-count-changelog' }]);
  const { stderr } = await acls('grant', 'User:visits', 'streams', 'visits', '--read', 'clicks');
  expect(stderr).toContain('the prefix visits- also grants visits-raw; ');
});

test.each<[Grant, RegExp]>([
  [{ role: 'worker', name: '*' }, /no wildcard in the queue/],
  [{ role: 'adder', name: '*' }, /no wildcard in the queue/],
  [{ role: 'backup', name: 'orders' }, /whole cluster/],
  [{ role: 'producer', name: 'shop*' }, /use --prefix/],
  [{ role: 'worker', name: 'dlq.mail' }, /reserved/],
  [{ role: 'caller', name: 'mail', queue: ['*'] }, /must consist of/],
  [{ role: 'worker', name: 'mail', prefix: true }, /no option --prefix/],
  [{ role: 'end-users', name: 'inbox', keys: [''] }, /--keys is empty/],
  [{ role: 'sink', name: 'copy' }, /requires --read/],
  [{ role: 'sink', name: 'copy', read: ['a,b'] }, /--read "a,b"/],
  [{ role: 'producer', name: 'user:created' }, /the topic "user:created"/],
  [{ role: 'nest', name: 'g', read: ['a,b'] }, /repeat the option/],
  [{ role: 'nest', name: 'g', read: ["{ cmd: 'sum' }"] }, /as JSON/],
  [{ role: 'nest', name: 'g', write: ['{"b":1,"a":2}'] }, /sorted keys/],
])('the grant %j is rejected', (grant, problem) => {
  expect(grantProblem(grant)).toMatch(problem);
});

test('the role nest maps patterns and the group to topics as the transport does', () => {
  const sum = '{"cmd":"sum"}';
  const grant: Grant = {
    role: 'nest',
    name: 'my app',
    read: ['user:created'],
    write: [sum],
    queue: [`${sum}.requests`],
  };
  expect(grantProblem(grant)).toBeUndefined();
  expect(entriesOf('User:a', grant).map(({ name }) => name)).toEqual(
    expect.arrayContaining([
      'user-created-6425badc',
      'my app',
      ...[/^cmd-sum-\w+$/, /^cmd-sum-\w+\.requests$/, /^my-app-\w+\.inbox$/].map((name) =>
        expect.stringMatching(name),
      ),
    ]),
  );
});

test('an operator may change the configs that adopting a topic sets', async () => {
  const { admin, as } = await setUp({ ada: { role: 'operator', name: 'mail' } });
  await admin.createTopics([{ name: 'mail' }, { name: 'mail.high' }]);
  await as('ada').admin().alterConfigs('mail', queueTopicConfigs('mail', 'normal'));
  await as('ada').admin().alterConfigs('mail.high', queueTopicConfigs('mail', 'high'));
  await as('ada').queue('mail').configure();
  expect(await admin.listQueues()).toEqual(['mail']);
});

test('the record of a grant keeps any text', () => {
  const grant: Grant = { role: 'end-users', name: 'a&b=c', keys: ['{o.id}/ü +%', '{sub}'], writable: true };
  expect(grantIn(recordOf('User:*', grant))).toEqual(grant);
});

test('no role of a queue has a prefix of topics or groups', () => {
  const roles = Object.entries(ROLES).filter(([, { of }]) => of === 'queue');
  const entries = roles.flatMap(([role]) => entriesOf('User:a', { role, name: 'mail' } as Grant));
  const prefixes = entries.filter(({ pattern }) => pattern === 'prefixed');
  expect(new Set(prefixes.map(({ resource, name }) => `${resource} ${name}`))).toEqual(
    new Set(['transactionalId mail.worker.']),
  );
});

test('a caller adds every kind of job but runs none, and a flow spans two queues', async () => {
  const { as } = await setUp({
    web: { role: 'caller', name: 'imports', queue: ['resize'] },
    importer: { role: 'worker', name: 'imports' },
    resizer: { role: 'worker', name: 'resize', parent: ['imports'] },
    ada: { role: 'job-progress', name: 'imports' },
  });
  const imports = as('web').queue<number, number>('imports');
  await imports.addFlow({ jobId: 'ada/1', value: 1, children: [{ queue: 'resize', value: 20 }] });
  await imports.schedule('daily', 0, { everyMs: 86_400_000 });
  await imports.add(0, { delayMs: 60_000, deduplication: { id: 'later' }, priority: 'high' });
  expect(await imports.cancel('later')).toBe(true);
  expect(await imports.unschedule('daily')).toBe(true);
  as('resizer')
    .queue<number, number>('resize')
    .work(({ value }) => value + 1);
  as('importer')
    .queue<number, number>('imports')
    .work(async ({ value }, { children }) => value + ((await children<number>())[0]?.result ?? 0));
  expect(await imports.waitForJob('ada/1')).toBe(22);
  expect(await imports.request(5)).toBe(5);
  expect(await imports.getJob('ada/1')).toMatchObject({ value: 1, state: 'completed' });
  await expect(imports.pause()).rejects.toMatchObject({ code: 'GROUP_AUTHORIZATION_FAILED' });
  await expect(as('web').get('imports', 'any')).rejects.toMatchObject(DENIED);

  expect((await as('ada').get('imports.status', 'ada/1'))?.value).toContain('completed');
  await expect(as('ada').get('imports.status', 'bob/1')).rejects.toMatchObject(DENIED);
});

test('an operator lists, redrives, purges and deletes its queue', async () => {
  const { cluster, admin, as } = await setUp({ ada: { role: 'operator', name: 'mail' } });
  const own = cluster.client().queue<string>('mail');
  await cluster.client().queue('mail2').add('other');
  const worker = own.work(() => Promise.reject(new UnrecoverableError('no')));
  worker.on('failed', () => {});
  await own.addMany([{ value: 'a' }, { value: 'b', jobId: 'b' }]);
  const mail = as('ada').queue<string>('mail');
  await expect.poll(async () => (await mail.deadLetters.list()).letters).toHaveLength(2);
  await own.close();

  const operator = as('ada').admin();
  expect(await operator.listQueues()).toEqual(['mail']);
  expect(await mail.retry('b')).toBe(true);
  await mail.deadLetters.purge('all');
  expect(await mail.describe()).toMatchObject({ waiting: 1, dead: 0 });
  await operator.deleteQueue('mail');
  expect(await admin.listQueues()).toEqual(['mail2']);
});
