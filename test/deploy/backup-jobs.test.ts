import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CRON_JOB, cronJobPod, SERVICE, serviceCommands } from './backup-jobs.ts';
import { hasTool, lint, readConfigFile, root } from './support.ts';

test.skipIf(!hasTool('systemd-analyze')).each([SERVICE, 'systemd/odradek-backup.timer'])(
  '%s is valid (needs systemd-analyze)',
  async (file) => {
    const installed = (text: string) => text.replaceAll('/usr/bin/odradek', `"${join(root, 'bin/odradek')}"`);
    expect(await lint(['systemd-analyze', 'verify', '--man=no'], file, installed)).toEqual({
      status: 0,
      output: '',
    });
  },
);

test.skipIf(!hasTool('kubernetes-validate'))('the CronJob is valid (needs kubernetes-validate)', async () => {
  expect(await lint(['kubernetes-validate', '--strict', '--quiet'], CRON_JOB)).toEqual({
    status: 0,
    output: '',
  });
});

test("the CronJob runs the service's commands with the nodes' image, and no Service selects it", () => {
  const { metadata, spec } = cronJobPod();
  const steps: { image: string; args: string[] }[] = [...spec.initContainers, ...spec.containers];
  const [create = [], ...others] = serviceCommands('$(BACKUP_STORE)');
  expect(steps.map(({ args }) => args)).toEqual([[...create, '--bootstrap', 'ws://odradek:7001'], ...others]);
  for (const { image } of steps)
    expect(readConfigFile('kubernetes/statefulset.yaml')).toContain(`image: ${image}\n`);
  expect(readConfigFile('kubernetes/services.yaml')).not.toContain(
    `name: ${metadata.labels['app.kubernetes.io/name']} }`,
  );
});
