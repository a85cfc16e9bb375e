/** Runs `odradek mirror copy-schemas` and `copy-acls`, which copy once what `mirror run` does not. */

import { printable } from '../../core/platform/text/printable.ts';
import { importAcls } from '../../mirrors/runner/acl-import.ts';
import { RemoteRegistry } from '../../mirrors/runner/remote-registry.ts';
import { importSchemas } from '../../mirrors/runner/schema-import.ts';
import { say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import { registryUrl } from '../schema-values.ts';
import { type Options as MirrorOptions, withConnectionKeys } from './actions.ts';
import { sourceRegistryUrl, withClusters } from './clusters.ts';

interface Options extends MirrorOptions {
  readonly dryRun?: boolean | undefined;
}

const summaryOf = (what: string, { length }: readonly unknown[], present: number, isDryRun: boolean) =>
  `${isDryRun ? 'Would copy' : 'Copied'} ${length} of ${length + present} ${what}${present > 0 ? '; the target has the others' : ''}.`;

export const copySchemas = withConnectionKeys(async (options: Options) => {
  const { bootstrap, json, dryRun = false } = options;
  const url = sourceRegistryUrl(options);
  if (url === undefined)
    throw new UsageError("--source-registry is required: the URL of the source's registry");
  const { copied, present, notCopied } = await importSchemas(
    new RemoteRegistry({ url }),
    new RemoteRegistry({ url: registryUrl(bootstrap) }),
    dryRun,
  );
  if (json) return sayJson({ dryRun, copied, present, notCopied });
  if (copied.length > 0) say(table(['SUBJECT', 'VERSION', 'ID'], copied.map(Object.values)));
  say(summaryOf('schema versions', copied, present, dryRun));
  for (const text of notCopied) say(printable(`Not copied: ${text}`));
  if (copied.length > 0 && !dryRun)
    say(
      'The registry is in IMPORT mode, and issues no ids. After the last copy, run "odradek schemas mode --set READWRITE".',
    );
});

export const copyAcls = withConnectionKeys(async (options: Options) => {
  const { json, dryRun = false } = options;
  const result = await withClusters(options, ({ source, target }) => importAcls(source, target, dryRun));
  const { copied, present, unsupported, rejected } = result;
  const lines = [
    ...copied,
    summaryOf('ACL entries', copied, present, dryRun),
    ...unsupported.map((entry) => `Not copied: ${entry}: Odradek has no such resource or operation`),
    ...rejected.map((entry) => `Not copied: ${entry}`),
  ];
  if (json) sayJson({ dryRun, ...result });
  else say(lines.map((line) => printable(line)).join('\n'));
  if (rejected.length > 0) throw new Error(`the target has rejected ${rejected.length} of the entries`);
});
