/**
 * Follows docs/guides/migrate-from-kafka.md with an exactly-once Flink job. The source is one node of Apache Kafka
 * with ACLs, which the mirror reads with a token.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Certificate, makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { flinkClassPath, hasJava } from '../compat/kafka-jars.ts';
import { ToolsJvm } from '../compat/kafka-tools.ts';
import { hasKcat, run } from '../compat/support.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { ApacheKafka } from '../counterparts/apache-kafka.ts';
import { QUICK_JAVAC, QUICK_JVM } from '../counterparts/java.ts';

const ODRADEK = 'bin/odradek';
const OPENED = ['lang', 'util', 'util.concurrent', 'net', 'io', 'nio', 'time', 'text'];
const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'group.initial.rebalance.delay.ms': '0',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SASL_SSL',
  'sasl.enabled.mechanisms': 'OAUTHBEARER',
  'connections.max.reauth.ms': '10000',
  'listener.name.ssl.oauthbearer.sasl.jaas.config':
    'org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";',
};

const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 180_000, interval: 1_000 });

/** Kafka's default validator accepts unsigned tokens. */
function tokenOf(sub: string, lifetimeSeconds: number): string {
  const parts = [{ alg: 'none' }, { sub, exp: Math.floor(Date.now() / 1000) + lifetimeSeconds }];
  return `${parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')}.`;
}

const write = (bootstrap: string, lines: string) =>
  run('kcat', ['-b', bootstrap, '-t', 'lines', '-P'], lines);
const numbered = async (bootstrap: string, isolation = 'read_committed') =>
  (await run('kcat', ['-b', bootstrap, '-t', 'numbered', '-Ceq', '-X', `isolation.level=${isolation}`]))
    .stdout;

describe.skipIf(!hasJava || !hasKcat)('a migration of a Flink job (needs java, maven and kcat)', () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-migration-'));
  const tokenFile = join(dir, 'token');
  const children: ChildProcess[] = [];
  let certificate: Certificate;
  let jvm: ToolsJvm;
  let kafka: ApacheKafka;
  let target: TestCluster;

  const allow = (...rule: string[]) =>
    kafka.tools.run('org.apache.kafka.tools.AclCommand', '--add', '--allow-principal=User:mirror', ...rule);
  const args = (action: string, bootstrap = target.bootstrap) => [
    'mirror',
    action,
    `--bootstrap=${bootstrap}`,
    `--from=${kafka.tlsBootstrap}`,
    `--source-ca=${certificate.certFile}`,
    `--source-token-file=${tokenFile}`,
  ];

  beforeAll(async () => {
    certificate = makeCertificate(dir);
    jvm = new ToolsJvm({ java: QUICK_JVM });
    target = await startCluster({ nodes: 1 });
    kafka = await ApacheKafka.start({
      parent: dir,
      jvm,
      nodes: 1,
      java: QUICK_JVM,
      settings: SETTINGS,
      certificate,
    });
    for (const topic of ['lines', 'numbered'])
      await kafka.tools.run('org.apache.kafka.tools.TopicCommand', '--create', '--topic', topic);
    await allow('--operation=Read', '--operation=DescribeConfigs', '--topic=*');
    const compiled = await run('javac', [
      ...QUICK_JAVAC,
      '-cp',
      flinkClassPath(),
      '-d',
      dir,
      'test/mirrors/Migrated.java',
    ]);
    expect(compiled.status, compiled.stderr).toBe(0);
  }, 400_000);

  afterAll(async () => {
    for (const child of children) child.kill('SIGKILL');
    jvm?.close();
    await kafka?.stop();
    await target?.stop();
    rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
  });

  function startJob(bootstrap: string, ...restore: string[]) {
    const opens = OPENED.flatMap((name) => ['--add-opens', `java.base/java.${name}=ALL-UNNAMED`]);
    const options = [...QUICK_JVM, ...opens, `-Djava.io.tmpdir=${dir}`, '-cp', `${dir}:${flinkClassPath()}`];
    const child = spawn('java', [...options, 'Migrated', bootstrap, `file://${dir}/savepoints`, ...restore]);
    children.push(child);
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk;
      });
    return { stop: () => child.stdin.end(), ended: once(child, 'close').then(() => output) };
  }

  test('explains an expired token', async () => {
    writeFileSync(tokenFile, tokenOf('mirror', -60));
    expect((await run(ODRADEK, args('run'))).stderr).toMatch(/invalid_token.*check the token/);
  });

  test('the job resumes from its savepoint, and a deleted group loses its offsets', async () => {
    writeFileSync(tokenFile, tokenOf('mirror', 3_600));
    children.push(spawn(ODRADEK, args('run'), { stdio: 'ignore' }));
    const before = startJob(kafka.bootstrap);
    await write(kafka.bootstrap, 'a\nb\nc\n');
    await eventually(() => numbered(kafka.bootstrap, 'read_uncommitted')).toBe('1 a\n2 b\n3 c\n');
    expect((await run(ODRADEK, args('verify'))).stderr).toMatch(
      /^odradek: Warning: ACLs may hide groups[^\n]*\n$/,
    );
    await allow('--operation=Describe', '--group=*');
    const overlooked = spawn('kcat', ['-b', kafka.bootstrap, '-G', 'overlooked', 'lines'], {
      stdio: 'ignore',
    });
    children.push(overlooked);
    await eventually(async () => (await run(ODRADEK, args('verify'))).stderr).toMatch(
      /^odradek: Warning: these groups still have members on the source.*: overlooked\n$/,
    );
    overlooked.kill('SIGTERM');
    const admin = target.client().admin();
    const changeGroup = (...rest: string[]) =>
      kafka.tools.run(
        'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
        '--group=deleted',
        ...rest,
      );
    await changeGroup('--reset-offsets', '--topic=lines', '--to-latest', '--execute');
    await eventually(() => admin.fetchOffsets('deleted')).not.toEqual([]);
    await changeGroup('--delete');

    before.stop();
    const [savepoint = ''] = /^file:.*$/m.exec(await before.ended) ?? [];
    expect(savepoint, await before.ended).not.toBe('');
    await write(kafka.bootstrap, 'd\n');
    const promote = () => run(ODRADEK, [...args('promote'), '--strict', '--edition=2027']);
    const hidden = 'allow DESCRIBE on its transactional ids';
    expect(await promote()).toMatchObject({ status: 0, stdout: expect.stringContaining(hidden) });
    expect(await admin.fetchOffsets('deleted')).toEqual([]);
    await allow('--operation=Describe', '--transactional-id=*');
    await eventually(async () => (await promote()).stderr).toContain('sent the last commits of 1 ');

    const { kafkaAddress } = target.node(1);
    const after = startJob(kafkaAddress, savepoint);
    await write(kafkaAddress, 'e\n');
    await eventually(() => numbered(kafkaAddress)).toBe('1 a\n2 b\n3 c\n4 d\n5 e\n');
    after.stop();
    expect(await after.ended).toMatch(/^file:/m);
  }, 600_000);

  test("copy-acls copies Kafka's entries, and lists those for delegation tokens", async () => {
    await using secured = await startCluster({ nodes: 1, config: { security } });
    const admin = secured.client(owner).admin();
    await admin.setPassword('admin', 'a-test-password');
    await allow('--operation=Describe', '--cluster');
    await allow('--operation=Describe', '--delegation-token=*');
    const credentials = ['ODRADEK_USER=admin', 'ODRADEK_PASSWORD=a-test-password'];
    expect(
      await run('env', [...credentials, ODRADEK, ...args('copy-acls', secured.bootstrap)]),
    ).toMatchObject({
      status: 0,
      stdout: expect.stringContaining('Not copied: allow User:mirror describe on resource type 6'),
    });
    expect(await admin.listAcls({ resource: 'topic', operation: 'read' })).toMatchObject([
      { principal: 'User:mirror', permission: 'allow', name: '*', pattern: 'literal', host: '*' },
    ]);
  }, 120_000);
});
