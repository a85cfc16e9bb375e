/** Carries out one step of a plan. */

import type { Admin, Odradek, Queue } from '../../client/node.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { filterOf } from '../../core/client/admin/acls.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { check, isUnknownTopic } from '../../core/client/admin/retry.ts';
import { deleteTopic } from '../../core/client/admin/topic-changes.ts';
import { lookUpTopicIds } from '../../core/client/admin/topics.ts';
import type { AclEntry } from '../../core/client/admin/types.ts';
import { string } from '../../core/client/serde.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { DeleteAcls } from '../../core/protocol/messages/delete-acls.ts';
import { slotConfigOf } from './database.ts';
import type { Change, Step } from './types.ts';

const ACLS_PER_REQUEST = 500;

/** The other changes of a queue are configs of its topics. */
export const groupChangesOf = (changes: readonly Change[]): Change[] =>
  changes.filter(({ name }) => name.startsWith('share.'));

export const configsOf = (changes: readonly Change[]): Record<string, string | null> =>
  Object.fromEntries(changes.map(({ name, to, isReset }) => [name, isReset ? null : to]));

/** Returns the id of a created topic. */
export async function perform(
  client: Odradek,
  step: Step,
  database: Pick<SourceConfig, 'url'> | undefined,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  const admin = client.admin({ signal });
  const calls = new AdminCalls(client.internalCluster(), { signal });
  const withQueue = (name: string, work: (queue: Queue<string>) => Promise<unknown>) => {
    const queue = client.queue(name, { value: string });
    return work(queue).finally(() => queue.close());
  };
  switch (step.type) {
    case 'create': {
      const { name } = step.topic;
      const id = await admin.createTopic({ ...step.topic, allowsOffline: true });
      // The retry after a lost response gets no id.
      return id === ZERO_UUID ? (await lookUpTopicIds(calls, [name]))(name) : id;
    }
    case 'alter':
      await admin.alterConfigs(step.part.name, configsOf(step.changes));
      break;
    case 'grow':
      await admin.createPartitions(step.topic, step.to);
      break;
    case 'configure': {
      const { name, settings } = step.queue;
      // Settings can depend on each other, so those that go and those that change share a request.
      const ofGroup = groupChangesOf(step.changes);
      if (ofGroup.some(({ isReset }) => isReset))
        await admin.alterConfigs({ group: name }, configsOf(ofGroup));
      await withQueue(name, (queue) => queue.configure(settings, { signal }));
      break;
    }
    case 'schedule': {
      const { name, value, options } = step.schedule;
      await withQueue(step.schedule.queue, (queue) =>
        queue.schedule(name, JSON.stringify(value), { ...options, signal }),
      );
      break;
    }
    case 'unschedule':
      await withQueue(step.part.queue as string, (queue) => queue.unschedule(step.part.name, { signal }));
      break;
    case 'grant':
    case 'revoke':
      for (let at = 0; at < step.entries.length; at += ACLS_PER_REQUEST) {
        const entries = step.entries.slice(at, at + ACLS_PER_REQUEST);
        await (step.type === 'grant' ? admin.createAcls(entries) : deleteEntries(calls, entries));
      }
      break;
    case 'dropSlot': {
      const { removeSource, resyncSource } = await import('../../connectors/sources/index.ts');
      const config = slotConfigOf(step.part, database);
      await removeSource(config);
      // The stored position would stop the source when a table is declared again.
      if (step.keepsSource) await resyncSource(client, config);
      break;
    }
    case 'delete':
      await deletePart(admin, calls, step);
  }
  return undefined;
}

async function deleteEntries(calls: AdminCalls, entries: readonly AclEntry[]): Promise<void> {
  // Without `keys`, a filter would also match the entries with a key pattern.
  const filters = entries.map((entry) => filterOf({ keys: '', ...entry }));
  const { filterResults } = await calls.retry((attempt) =>
    calls.cluster.sendAny(DeleteAcls, { filters }, attempt),
  );
  for (const result of filterResults) check(result);
}

/** Deletes topics only by id, because one may have been created again since the plan was made. */
async function deletePart(
  admin: Admin,
  calls: AdminCalls,
  { part, group, topics }: Step & { type: 'delete' },
): Promise<void> {
  const { kind, name } = part;
  const main = topics.find((topic) => topic.name === name);
  if (kind === 'queue' && main) {
    if ((await lookUpTopicIds(calls, [name]))(name) === main.topicId) await admin.deleteQueue(name);
    return;
  }
  if (group !== undefined) await admin.deleteGroups([group]);
  // Two removed parts can have had the same topic, one after the other.
  for (const topic of topics)
    await deleteTopic(calls, topic).catch((error) => isUnknownTopic(error) || Promise.reject(error));
}
