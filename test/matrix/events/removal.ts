/** The application's users are removed while its readers are connected. Later, the users are created again. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { Cell } from '../cell.ts';
import { type Event, usersOf } from '../feature.ts';
import { PASSWORD, Site } from '../site.ts';
import { SECURITY } from './acls.ts';

/** The promise is 5 s. A node stops listing a session at once, and closes its connection a moment later. */
const SESSION_END_MS = { listed: 4_000, open: 1_000 };
/** A reader that still had its session would get new items within this time. */
const DELIVERY_MS = 1_500;
const REJECTION = /authentica|credentials|password/i;

export const removal: Event = async (cell) => {
  const { ledger, feature } = cell;
  const users = usersOf(feature);
  const principals = users.map((user) => `User:${user}`);
  // A super user has no grants to lose, so only the end of its sessions can stop it.
  const security = { ...SECURITY, superUsers: [...SECURITY.superUsers, ...principals] };
  const cluster = await cell.startCluster({ config: { security } });
  const access = { bootstrap: cluster.bootstrap, hasUsers: true };
  const admin = cluster.client().admin();
  const sessions = async () =>
    (await admin.listSessions()).sessions.filter(({ principal }) => principals.includes(principal));
  for (const user of users) await admin.setPassword(user, PASSWORD);
  await cell.deploy(access);
  await cell.stopWriter();
  await cell.app.untilCommitted?.(cell.operator);
  await expect.poll(sessions).not.toEqual([]);
  expect([...ledger.problems]).toEqual([]);

  for (const user of users) await admin.deleteUser(user);
  await expect.poll(sessions, { timeout: SESSION_END_MS.listed }).toEqual([]);
  await sleep(SESSION_END_MS.open);
  const lastItem = Math.max(...ledger.required);
  cell.dropCredentials();
  await cell.write(false);
  await sleep(DELIVERY_MS);
  expect(
    ledger.startedItems.filter((n) => n > lastItem),
    'items that reached a removed user',
  ).toEqual([]);
  await expectNoWork(cell, cluster.bootstrap);

  for (const user of users) await admin.setPassword(user, PASSWORD);
  await cell.connect(access);
  await cell.app.afterDrift?.(cell.operator);
  for (const problem of ledger.problems) if (REJECTION.test(problem)) ledger.problems.delete(problem);
  await cell.startReaders();
  await cell.write();
};

/** Only a finding counts as proof. A check that fails or hangs fails the cell. */
async function expectNoWork({ app, operator, ledger }: Cell, bootstrap: string): Promise<void> {
  if (app.readOnDemand)
    return await expect(app.readOnDemand(operator, DELIVERY_MS)).rejects.toThrow(REJECTION);
  // The operator's process still has the credentials of the removed users.
  const superUser = new Site({ bootstrap }, ledger);
  try {
    expect(await app.check(superUser, Date.now()), 'work that is undone without the users').not.toEqual([]);
  } finally {
    await superUser.close();
  }
}
