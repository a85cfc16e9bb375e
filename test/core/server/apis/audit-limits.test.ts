import { expect, test } from 'vitest';
import {
  type AuditMode,
  type LogLevel,
  LogLevels,
} from '../../../../src/core/platform/logging/log-levels.ts';
import { apiActionOf } from '../../../../src/core/protocol/access/actions.ts';
import {
  AUDIT_EVENTS,
  AUDIT_WINDOW_MS,
  Audit,
  CHANGE_LINES,
} from '../../../../src/core/server/apis/logging/audit.ts';
import { auditorOf } from '../../../../src/core/server/apis/logging/audited.ts';
import { loggable } from '../../../../src/core/server/apis/logging/loggable.ts';
import { declaredApis } from '../../protocol/support/declared-apis.ts';
import { recordingLogger } from '../../transport/support/recording-logger.ts';
import { CLIENT, resetWorld, world } from './support/fake-broker.ts';

const user = (name: string, remote = '192.0.2.1:1') => ({
  ...CLIENT,
  caller: { ...CLIENT.caller, remote, principal: { type: 'User', name } },
});
const TARGET = { operation: 'write', resourceType: 'topic', resource: 'a.status' } as const;
const change = (call: string, resource = 'a.status') =>
  ({ ...TARGET, resource, call, outcome: 'done', describe: () => ({}) }) as const;

function setUp() {
  resetWorld();
  const { time } = world;
  const { logger, lines } = recordingLogger();
  const audit = new Audit({ clock: time, timers: time, logger, mustNodesAuthenticate: true });
  return { audit, time, take: () => lines.splice(0).map(({ fields }) => fields as { suppressed?: number }) };
}

test('every API that manages or copies is audited', () => {
  for (const api of declaredApis.values())
    if (['manage', 'copy'].includes(apiActionOf(api).action)) expect(auditorOf(api), api.name).toBeDefined();
});

test('a flood is counted, and hides no other principal, call or resource', async () => {
  const { audit, time, take } = setUp();
  for (let n = 0; n < 1000; n++) audit.changedData('RunJobCalls', user('eve'), change('remove'));
  expect(take()).toHaveLength(100);
  audit.changedData('RunJobCalls', user('ada'), change('remove'));
  audit.changedData('RunJobCalls', user('eve'), change('drain'));
  audit.changedData('RunJobCalls', user('eve'), change('remove', 'b.status'));
  expect(take()).toHaveLength(3);
  await time.pass(AUDIT_WINDOW_MS);
  expect(take()).toMatchObject([
    { audit: 'changed', principal: 'User:eve', call: 'remove', resource: 'a.status', suppressed: 900 },
  ]);
  for (let n = 0; n < 5; n++) audit.changedData('RunJobCalls', user('eve'), change('remove'));
  audit.close();
  expect(take()).toMatchObject([{ call: 'remove' }, { suppressed: 4 }]);
});

test('changes to any number of queues are counted for their principal and call, and delay nothing', () => {
  const { audit, take } = setUp();
  const [eve, count] = [user('eve'), CHANGE_LINES.burst + CHANGE_LINES.perSecond];
  for (let n = 0; n < count; n++) audit.changedData('Produce', eve, change('cancel', `${n}.delayed`));
  expect(take().length).toBe(1_100);
  expect(audit.backlogOf(eve)).toBeUndefined();
  audit.changedData('RunJobCalls', eve, change('drain'));
  audit.close();
  expect(take()).toMatchObject([
    { call: 'drain' },
    { principal: 'User:eve', call: 'cancel', suppressed: count - 1_100 },
  ]);
}, 30_000);

test.each([
  ['OffsetCommit', { ...TARGET, outcome: 'done', describe: () => ({}) } as const],
  ['RunJobCalls', change('update')],
])("an application's routine %s gets one line, and hides none of a tool", (api, routine) => {
  const { audit, take } = setUp();
  for (let n = 0; n < 200; n++) audit.changedData(api, user('ada'), routine);
  expect(take().length).toBe(1);
  for (const clientId of ['odradek-cli', 'adminclient-1'])
    audit.changedData(api, { ...user('ada'), clientId }, routine);
  expect(take().length).toBe(2);
});

test('administrative changes all get a line, and too many delay only their principal', async () => {
  const { audit, time, take } = setUp();
  const [eve, count] = [user('eve'), CHANGE_LINES.burst + CHANGE_LINES.perSecond];
  for (let n = 0; n < count; n++) audit.changed('CreateAcls', eve, { ...TARGET, outcome: 'done' });
  expect(take().length).toBe(count);
  expect(audit.backlogOf(user('ada'))).toBeUndefined();
  const backlog = audit.backlogOf(eve);
  expect(backlog).toBeDefined();
  await time.pass(1000);
  await backlog;
  expect(audit.backlogOf(eve)).toBeUndefined();
}, 30_000);

test('failed logins under any number of names and addresses are bounded, and all accounted for', () => {
  const { audit, take } = setUp();
  for (let n = 0; n < 5000; n++)
    audit.onSession({
      ...user('ANONYMOUS', `[2001:db8::${n}]:1`),
      type: 'loginFailed',
      mechanism: 'PLAIN',
      principal: `User:${n}`,
    });
  audit.close();
  const lines = take();
  expect(lines.length).toBeLessThan(3 * AUDIT_EVENTS.loginFailed.subjectsMax);
  expect(lines.reduce((sum, { suppressed = 1 }) => sum + suppressed, 0)).toBe(5000);
});

test.each(['node-3', 'schema-registry'])('the client id %s does not exempt a user', (clientId) => {
  expect(setUp().audit.isExempt({ ...user('eve'), clientId })).toBe(false);
});

test('a line has a bounded size, and no secret', () => {
  const wide = Object.fromEntries(
    Array.from({ length: 1000 }, (_, n) => [`${n}`.padEnd(999, 'k'), 'v'.repeat(999)]),
  );
  const deep = JSON.parse('['.repeat(5000) + ']'.repeat(5000));
  const line = JSON.stringify(
    loggable({ password: 'hunter2', deep, detail: Array(1000).fill(wide), outcome: 'done' }),
  );
  expect(line.length).toBeLessThan(8000);
  expect(JSON.parse(line)).toMatchObject({ password: '[hidden]', outcome: 'done' });
});

test.each<[AuditMode, LogLevel, LogLevel | undefined, string[]]>([
  [undefined, 'ERROR', undefined, ['audited']],
  [undefined, 'OFF', undefined, []],
  [undefined, 'INFO', 'WARN', [expect.stringContaining('turned the audit log off')]],
  ['always', 'OFF', undefined, ['audited']],
  ['byLevel', 'WARN', undefined, []],
])('auditLog %s with the root at %s and its own level %s', (mode, root, own, expected) => {
  const { logger, lines } = recordingLogger();
  const levels = new LogLevels(logger, root, mode);
  if (own) levels.set('audit', own);
  levels.logger('audit').info({}, 'audited');
  expect(lines.slice(own ? 1 : 0).map(({ message }) => message)).toEqual(expected);
});
