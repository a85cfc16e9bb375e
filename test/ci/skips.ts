/** The tests that CI may skip. Any other skipped test fails the run, because it usually means a failed install. */
import { readdirSync } from 'node:fs';

interface AllowedSkip {
  readonly file: string;
  /** Text in the test's name. */
  readonly name: string;
  /** The file that contains the name, if that is not the test file. */
  readonly definedIn?: string;
  readonly reason: string;
}

export const ALLOWED_SKIPS: readonly AllowedSkip[] = [
  {
    file: 'test/node/listener-security.test.ts',
    name: 'needs ::1',
    reason: 'containers often have no IPv6 loopback address',
  },
  {
    file: 'test/chaos/real/small-volume.test.ts',
    name: '',
    reason: 'only root can mount a file system',
  },
  ...['ports', 'links', 'disks-and-dns'].map((group) => ({
    file: `test/chaos/real/partial-${group}.long.test.ts`,
    name: '',
    reason: 'only root can create network namespaces',
  })),
  {
    file: 'test/chaos/real/nemesis.long.test.ts',
    name: '',
    reason: 'some faults require root; the others were injected',
  },
  {
    file: 'test/deploy/image.long.test.ts',
    name: '',
    reason: 'only root can run a build in a chroot',
  },
  {
    file: 'test/cli/cluster/readiness.test.ts',
    name: 'unreachable host',
    reason: 'only root can add a network interface',
  },
  {
    file: 'test/core/platform/disk/directory-lock.test.ts',
    name: 'two containers',
    reason: 'an unprivileged container cannot create a network namespace',
  },
  {
    file: 'test/cli/graceful-stop.long.test.ts',
    name: 'needs unshare',
    reason: 'an unprivileged container cannot create a PID namespace',
  },
  {
    file: 'test/streams/released/rolling-upgrade.long.test.ts',
    name: '',
    reason: 'a shallow clone lacks the earlier release',
  },
  ...readdirSync('test/matrix/features').map((row) => ({
    file: `test/matrix/features/${row}`,
    name: 'upgrade',
    definedIn: 'test/matrix/row.ts',
    reason: 'a shallow clone lacks the previous release',
  })),
  ...[
    'compression',
    'connectors',
    'examples',
    'json',
    'key-index',
    'placeholders',
    'rolling-upgrade',
    'sources',
    'tests',
    'tracked-jobs',
    'types',
    'versions',
  ].map((name) => ({
    file: `test/releases/${name}.long.test.ts`,
    name: '',
    reason: 'a shallow clone lacks the earlier releases',
  })),
  {
    file: 'test/package/examples.long.test.ts',
    name: 'since the release',
    reason: 'a shallow clone lacks the earlier releases',
  },
];

/** Returns why a test may be skipped, or undefined if it must run. */
export function skipReason(file: string, name: string): string | undefined {
  return ALLOWED_SKIPS.find((skip) => skip.file === file && name.includes(skip.name))?.reason;
}
