import { parse } from 'yaml';
import { readConfigFile } from './support.ts';

export const SERVICE = 'systemd/odradek-backup.service';
export const CRON_JOB = 'kubernetes-backup/cronjob.yaml';

export const cronJobPod = () => parse(readConfigFile(CRON_JOB)).spec.jobTemplate.spec.template;

/** Returns the arguments of each command that the systemd service runs. */
export const serviceCommands = (store: string): string[][] =>
  Array.from(readConfigFile(SERVICE).matchAll(/^ExecStart=\S+ (.+)$/gm), ([, line = '']) =>
    line
      .replace(' $BACKUP_OPTIONS', '')
      .split(' ')
      .map((word) => word.replace('$BACKUP_STORE', store)),
  );
