/** Copies the ACL entries of the source once. It only adds entries, and never allows more than the source does. */

import { inRequests } from '../../backups/runner/restore/target.ts';
import { isFeeder, roleIn } from '../../core/cluster/metadata/roles.ts';
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../core/protocol/access/access.ts';
import { ERROR_CODE, errorFor } from '../../core/protocol/errors/errors.ts';
import { CreateAcls } from '../../core/protocol/messages/create-acls.ts';
import { DescribeAcls } from '../../core/protocol/messages/describe-acls.ts';
import { MirrorError, type RemoteCluster, succeeded } from './remote-cluster.ts';

type Entry = Awaited<ReturnType<typeof listEntries>>[number];

export interface AclImport {
  /** The entries that the target lacked, as text. */
  readonly copied: string[];
  /** The number of entries that it already had. */
  readonly present: number;
  /** Entries for what Odradek lacks, such as delegation tokens. They have no effect on anything that it has. */
  readonly unsupported: string[];
  /** Entries that the target has rejected, each with the cause. */
  readonly rejected: string[];
}

const nameOf = (codes: Readonly<Record<string, number>>, code: number): string | undefined =>
  Object.keys(codes).find((name) => codes[name] === code);

const isSupported = ({ resourceType, operation }: Entry) =>
  nameOf(RESOURCE, resourceType) !== undefined && nameOf(OPERATION, operation) !== undefined;

function textOf(entry: Entry): string {
  const { permissionType, principal, operation, resourceType, resourceName, host, keyPattern } = entry;
  return [
    nameOf(PERMISSION, permissionType),
    principal,
    nameOf(OPERATION, operation) ?? `operation ${operation}`,
    'on',
    nameOf(RESOURCE, resourceType) ?? `resource type ${resourceType}`,
    ...(entry.resourcePatternType === PATTERN.prefixed ? ['prefix'] : []),
    JSON.stringify(resourceName),
    ...(host === '*' ? [] : ['from', host]),
    ...(keyPattern ? ['with the keys', keyPattern] : []),
  ].join(' ');
}

async function listEntries(cluster: RemoteCluster) {
  const filter = {
    resourceTypeFilter: RESOURCE.any,
    resourceNameFilter: null,
    patternTypeFilter: PATTERN.any,
    principalFilter: null,
    hostFilter: null,
    operation: OPERATION.any,
    permissionType: PERMISSION.any,
    keyPatternFilter: null,
    withRoles: true,
  };
  const { resources } = succeeded(await cluster.retry(() => cluster.sendAny(DescribeAcls, filter)));
  return resources.flatMap(({ acls, patternType, ...resource }) =>
    acls
      .filter((acl) => !isFeeder(roleIn({ ...resource, ...acl, patternType })))
      .map((acl) => ({ ...resource, ...acl, resourcePatternType: patternType })),
  );
}

/** @throws MirrorError if the target rejects an entry that denies, in which case none that allows is copied */
export async function importAcls(
  source: RemoteCluster,
  target: RemoteCluster,
  isDryRun = false,
): Promise<AclImport> {
  const [originals, own] = await Promise.all([listEntries(source), listEntries(target)]);
  const held = new Set(own.map(textOf));
  const supported = originals.filter(isSupported);
  const lacking = supported.filter((entry) => !held.has(textOf(entry)));
  const copied: string[] = [];
  const rejected: string[] = [];
  for (const permission of [PERMISSION.deny, PERMISSION.allow]) {
    if (rejected.length > 0)
      throw new MirrorError(
        `no entry that allows was copied, because the target rejects ${rejected.join('; ')}`,
      );
    for (const creations of inRequests(
      lacking.filter(({ permissionType }) => permissionType === permission),
    )) {
      const response = isDryRun
        ? undefined
        : await target.retry(() => target.sendAny(CreateAcls, { creations }));
      for (const [index, entry] of creations.entries()) {
        const { errorCode = ERROR_CODE.NONE, errorMessage } = response?.results[index] ?? {};
        if (errorCode === ERROR_CODE.NONE) copied.push(textOf(entry));
        else rejected.push(`${textOf(entry)}: ${errorFor(errorCode, errorMessage).message}`);
      }
    }
  }
  return {
    copied,
    present: supported.length - lacking.length,
    unsupported: originals.filter((entry) => !isSupported(entry)).map(textOf),
    rejected,
  };
}
