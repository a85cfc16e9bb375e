import type { Admin } from '../../client/node.ts';
import { credentialsOf } from '../credentials.ts';

/** The timeout for fetching names to complete. It is short because the user is waiting after pressing Tab. */
const TIMEOUT_MS = 1200;
const TOPIC_COMMANDS: ReadonlySet<string> = new Set(['produce', 'consume', 'get']);
const TOPIC_ACTIONS: ReadonlySet<string> = new Set(['describe', 'alter', 'move', 'delete', 'delete-records']);
const GROUP_ACTIONS: ReadonlySet<string> = new Set(['describe', 'delete', 'reset-offsets', 'configs']);
const QUEUE_ACTIONS: ReadonlySet<string> = new Set([
  'describe',
  'delete',
  'delayed',
  'cancel',
  'dead-letters',
  'redrive',
  'purge',
]);

export type NameKind = 'topics' | 'groups' | 'queues';

/**
 * Returns whether a topic, group or queue name is being completed, or undefined for any other word.
 * @param positionals the words without options and their values; the last one is being completed
 * @param option the preceding word, which may be `--topic` or `--group`
 */
export function nameKindAt(positionals: readonly string[], option: string | undefined): NameKind | undefined {
  if (option === '--topic') return 'topics';
  if (option === '--group') return 'groups';
  const [command = '', action = '', ...rest] = positionals;
  if (TOPIC_COMMANDS.has(command) && positionals.length === 2) return 'topics';
  if (rest.length !== 1) return undefined;
  if (command === 'topics' && TOPIC_ACTIONS.has(action)) return 'topics';
  if (command === 'streams' && (action === 'describe' || action === 'reset')) return 'groups';
  if (command === 'queues' && QUEUE_ACTIONS.has(action)) return 'queues';
  return command === 'groups' && GROUP_ACTIONS.has(action) ? 'groups' : undefined;
}

/**
 * Lists topic, group or queue names. Returns an empty list on failure or timeout, because completion must be silent.
 */
export async function namesOf(kind: NameKind, bootstrap: string): Promise<string[]> {
  const { Odradek } = await import('../../client/node.ts');
  let client: InstanceType<typeof Odradek> | undefined;
  try {
    client = new Odradek({
      bootstrap,
      clientId: 'odradek-completion',
      connectTimeoutMs: TIMEOUT_MS,
      ...credentialsOf(process.env),
    });
    return await list(client.admin({ timeoutMs: TIMEOUT_MS }), kind);
  } catch {
    return [];
  } finally {
    await client?.close();
  }
}

async function list(admin: Admin, kind: NameKind): Promise<string[]> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<string[]>((resolve) => {
    timer = setTimeout(() => resolve([]), TIMEOUT_MS);
  });
  const names =
    kind === 'topics'
      ? admin.listTopics().then((topics) => topics.map(({ name }) => name))
      : kind === 'queues'
        ? admin.listQueues()
        : admin.listGroups().then((groups) => groups.map(({ groupId }) => groupId));
  try {
    return await Promise.race([names, late]);
  } finally {
    clearTimeout(timer);
  }
}
