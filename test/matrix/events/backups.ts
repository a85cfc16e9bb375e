/** The data is restored from a backup, as docs/operations/restore.md describes. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Event } from '../feature.ts';
import { odradek } from './commands.ts';

/** The cluster is lost some time after a backup under load, and a new one takes its place. */
export const restore: Event = async (cell) => {
  const cluster = await cell.startCluster();
  await cell.deploy(cluster);
  await cell.underLoad(() => odradek(cluster, 'backup', 'create', cell.dir));
  const { last } = await cell.operator.admin.describeBackups();
  await cell.write();
  await cell.settle();
  await cell.close();
  await cluster.stop();

  const replacement = await cell.startCluster();
  await odradek(replacement, 'restore', cell.dir);
  // The backup takes its time from the controller's clock once it has its state of the metadata.
  const recoveryPointMs = (last?.timeMs ?? Number.NaN) - 1;
  cell.ledger.mayLoseItemsAfter(recoveryPointMs);
  cell.ledger.mayRepeatWorkAfter(recoveryPointMs);
  await cell.connect(replacement);
  await cell.recover();
};

/** A bad deployment has handled the items that were waiting for it. The topics return to the moment before it. */
export const pointInTime: Event = async (cell) => {
  const cluster = await cell.startCluster();
  await cell.deploy(cluster);
  await cell.stopReaders();
  await odradek(cluster, 'backup', 'create', cell.dir);
  await cell.write();
  await sleep(2);
  const untilMs = Date.now();
  await sleep(2);
  await cell.startReaders();
  await cell.settle();
  await cell.close();
  await odradek(cluster, 'backup', 'create', cell.dir);

  const topics = (await cell.operator.admin.listTopics()).filter(({ name }) => !name.startsWith('_'));
  const selection = topics.flatMap(({ name }) => ['--topic', name]);
  const args = ['restore', cell.dir, ...selection, '--until', `${untilMs}`, '--overwrite'];
  const { warnings } = await odradek<{ warnings: string[] }>(cluster, ...args, '--dry-run');
  await odradek(
    cluster,
    ...args,
    ...(warnings.some((text) => text.includes('--rewind')) ? ['--rewind'] : []),
  );
  cell.ledger.mustRepeatWorkAfter(untilMs);
  await cell.recover();
};
