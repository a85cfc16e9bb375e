import type { Disk, Random } from '../../platform/ports.ts';
import { registerTwin } from '../../platform/process/twin-classes.ts';
import { uuidFrom } from '../../protocol/bytes/uuid.ts';
import { makeDirectory } from '../../storage/log/files/file-helpers.ts';
import type { ExpandedVariables } from '../config/config.ts';
import type { ClusterLocation } from './relocation.ts';

/**
 * The identity of a data directory. The quorum identifies a voter by node id and directory id, so it does not
 * mistake a node with a wiped disk for the voter that it was before.
 */
export interface Identity {
  readonly nodeId: number;
  readonly directoryId: string;
  /**
   * The id of the cluster that the node has joined. Once it is set, a missing metadata log means corruption,
   * not a new data directory.
   */
  readonly clusterId?: string;
  /**
   * The cluster's addresses, used to detect a moved or copied data directory. They are stored with
   * `clusterId`, but older releases did not write them.
   */
  readonly location?: ClusterLocation;
  /** Set once the node no longer depends on the literal text of these placeholders in its config file. */
  readonly expandsVariables?: ExpandedVariables;
}

/** The data directory belongs to another node or its identity file is corrupt, so starting on it is unsafe. */
export class IdentityError extends Error {
  override readonly name = 'IdentityError';
  readonly code = 'FOREIGN_DATA_DIR';
}
registerTwin('IdentityError', IdentityError);

/**
 * Creates the data directory durably. An existing directory is synced too, because a killed process may have
 * left it or its entries only in the page cache.
 */
export async function makeDataDirectory(disk: Disk, dir: string): Promise<void> {
  await makeDirectory(disk, parentOf(dir));
  await disk.mkdir(dir);
  await disk.syncDir(parentOf(dir));
  await disk.syncDir(dir);
}

/**
 * Reads `node.json` from the data directory, or durably creates it for a new directory. @throws IdentityError
 */
export async function loadIdentity(
  disk: Disk,
  random: Random,
  dir: string,
  nodeId: number,
): Promise<Identity> {
  const path = `${dir}/node.json`;
  if (await disk.exists(path)) return checked(await read(disk, path), path, nodeId);
  const identity: Identity = { nodeId, directoryId: uuidFrom(random.bytes(16)) };
  await saveIdentity(disk, dir, identity);
  return identity;
}

/** Reads `node.json` from an existing data directory, whichever node it belongs to. @throws IdentityError */
export async function readIdentity(disk: Disk, dir: string): Promise<Identity> {
  const path = `${dir}/node.json`;
  return checked(await read(disk, path), path, undefined);
}

/** Atomically replaces `node.json`. The new file is durable when the promise resolves. */
export async function saveIdentity(disk: Disk, dir: string, identity: Identity): Promise<void> {
  const path = `${dir}/node.json`;
  const file = await disk.open(`${path}.tmp`, { create: true });
  await file.truncate(0);
  await file.write(0, [new TextEncoder().encode(`${JSON.stringify(identity)}\n`)]);
  await file.sync();
  await file.close();
  await disk.rename(`${path}.tmp`, path);
  await disk.syncDir(dir);
}

function parentOf(dir: string): string {
  const slash = dir.replace(/\/+$/, '').lastIndexOf('/');
  if (slash < 0) return '.';
  return slash === 0 ? '/' : dir.slice(0, slash);
}

async function read(disk: Disk, path: string): Promise<unknown> {
  const file = await disk.open(path);
  try {
    return parsed(new TextDecoder().decode(await file.read(0, await file.size())));
  } finally {
    await file.close();
  }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

function checked(value: unknown, path: string, nodeId: number | undefined): Identity {
  const identity = value as Partial<Identity> | null;
  if (typeof identity?.nodeId !== 'number' || typeof identity.directoryId !== 'string') {
    throw new IdentityError(
      `${path} is corrupt. Restore it, or wipe the data directory to rejoin as a new node.`,
    );
  }
  if (nodeId !== undefined && identity.nodeId !== nodeId) {
    throw new IdentityError(
      `${path} belongs to node ${identity.nodeId}, not ${nodeId}. Correct nodeId or dataDir.`,
    );
  }
  const { directoryId, clusterId, location } = identity;
  return {
    nodeId: identity.nodeId,
    directoryId,
    ...(typeof clusterId === 'string' && { clusterId }),
    ...(location && { location }),
    ...(identity.expandsVariables && { expandsVariables: identity.expandsVariables }),
  };
}
