/** Checks an application's source and sinks. Only their configs can block a plan, because a deployment may not reach their stores. */

import type { SinkKind } from '../../connectors/sinks/kind.ts';
import type { AppModel } from '../model.ts';
import type { AnyApp } from '../types.ts';

const ANY_URL = 'postgres://unset.invalid/unset';
/** These are often secrets that only the instances have, or derived keys that may be absent. */
const NOT_CHECKED = /^(url|password|passwordFile|deadLetterTopic)$/;

export type Connectors = Pick<AnyApp, 'sourceConfig' | 'sinkConfigs'>;

/** True if a value of a sink's config probably comes from a variable that is not set here. */
const lacksVariable = (config: object): boolean =>
  Object.entries(config).some(
    ([key, value]) => !NOT_CHECKED.test(key) && (value === undefined || value === ''),
  );

/** Returns a problem for each connector whose config `run` would reject. */
export async function connectorProblems(app: Connectors, { sinks }: AppModel): Promise<string[]> {
  const problems: string[] = [];
  const report = (subject: string) => (error: unknown) => {
    // Any other error, such as a missing driver, may not occur where the application runs.
    if (Object(error).code === 'INVALID_CONFIG')
      problems.push(`${subject} could not start: ${Object(error).message}.`);
  };
  const source = app.sourceConfig();
  if (source) {
    const { kind, name, edition, format, tables, outbox } = source;
    await import('../../connectors/sources/settings.ts')
      .then(({ settingsOf }) => settingsOf({ kind, name, edition, format, tables, outbox, url: ANY_URL }))
      .catch(report(`The source ${name}`));
  }
  for (const [at, { kind, ...given }] of app.sinkConfigs().entries()) {
    const entries = Object.entries(given).filter(([key]) => !NOT_CHECKED.test(key));
    if (lacksVariable(given)) continue;
    const { kinds } = await import('../../connectors/sinks/kinds.ts');
    const { checkedSettings } = await import('../../connectors/sinks/settings.ts');
    const url = 'url' in given && {
      url: given.url || (kind === 'postgres' ? ANY_URL : 'http://unset.invalid'),
    };
    await kinds[kind]()
      .then((loaded) =>
        checkedSettings((loaded as SinkKind).keys, { ...Object.fromEntries(entries), ...url }),
      )
      .catch(report(`The sink ${sinks[at].name}`));
  }
  return problems;
}

/** Examines the tables of the PostgreSQL sinks. A finding is no problem if the database could not be checked. */
export async function sinkFindings(
  app: Connectors,
  { sinks }: AppModel,
): Promise<{ text: string; isProblem: boolean }[]> {
  const checks = app.sinkConfigs().map(async (config, at) => {
    if (config.kind !== 'postgres' || !config.url || lacksVariable(config)) return [];
    const { name, from } = sinks[at];
    const { tableFinding } = await import('../../connectors/sinks/postgres/check.ts');
    const found = await tableFinding(config, from);
    if (!found) return [];
    const subject = found.isProblem
      ? `the sink ${name} could not start`
      : `the database of the sink ${name} could not be checked`;
    return [{ text: `${subject}: ${found.reason}`, isProblem: found.isProblem }];
  });
  return (await Promise.all(checks)).flat();
}
