/** Checks the configs of an application's source and sinks, without their stores, which a deployment may not reach. */

import type { SinkKind } from '../../connectors/sinks/kind.ts';
import type { AppModel } from '../model.ts';
import type { AnyApp } from '../types.ts';

const ANY_URL = 'postgres://unset.invalid/unset';
/** These are often secrets that only the instances have, or derived keys that may be absent. */
const NOT_CHECKED = /^(url|password|passwordFile|deadLetterTopic)$/;

export type Connectors = Pick<AnyApp, 'sourceConfig' | 'sinkConfigs'>;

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
    // The value probably comes from a variable that is not set here.
    if (entries.some(([, value]) => value === undefined || value === '')) continue;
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
