import { CALL_ACTIONS } from '../../src/core/protocol/access/action.ts';
import { apiActionOf } from '../../src/core/protocol/access/actions.ts';
import { administrativeRuleOf } from '../../src/core/server/apis/logging/administrative-changes.ts';
import { AUDIT_EVENTS } from '../../src/core/server/apis/logging/audit.ts';
import { auditorOf } from '../../src/core/server/apis/logging/audited.ts';
import { servedApis } from '../../src/core/server/feature.ts';
import { OPERATIONS } from '../../src/http/operations.ts';
import { FEATURES } from '../../src/node/features.ts';
import { JOB_APIS } from '../../src/queues/access/job-changes.ts';
import { JOB_CALL_ACTIONS, JOB_COMMAND_ACTIONS } from '../../src/queues/protocol/job-actions.ts';
import { markdownTable } from './markdown.ts';

const COUNTED = '`changed`; repeats are counted';

/** Lists every call by its action and by its audit line. */
export function actionTable(): string {
  const calls: [action: string, line: string, name: string][] = [];
  for (const { api } of servedApis(FEATURES)) {
    if (api.name in JOB_APIS) continue;
    const { action, manages } = apiActionOf(api);
    const { event } = auditorOf(api) ?? {};
    const changed = administrativeRuleOf(api) ? '`changed`' : COUNTED;
    if (manages) calls.push([action, 'None', api.name], ['manage', changed, `some requests of ${api.name}`]);
    else calls.push([action, event === 'changed' ? changed : event ? '`accessed`' : 'None', api.name]);
  }
  for (const [api, actions] of Object.entries({
    RunJobCalls: JOB_CALL_ACTIONS,
    UpdateJobs: JOB_COMMAND_ACTIONS,
  }))
    for (const action of new Set(Object.values(actions))) {
      const names = Object.entries(actions).flatMap(([name, each]) => (each === action ? `\`${name}\`` : []));
      calls.push([action, action === 'manage' ? COUNTED : 'None', `${api} (${names.join(', ')})`]);
    }
  for (const { action, id } of OPERATIONS) calls.push([action, 'None', `HTTP \`${id}\``]);
  const rows = Object.entries(CALL_ACTIONS).flatMap(([action, meaning]) => {
    const own = calls.filter(([each]) => each === action);
    return [...new Set(own.map(([, line]) => line))].sort().map((line, at) => [
      `\`${action}\`${at === 0 ? `: ${meaning}` : ''}`,
      line,
      own
        .flatMap(([, each, name]) => (each === line ? name : []))
        .sort()
        .join(', '),
    ]);
  });
  return markdownTable(['action', 'audit line', 'calls'], rows);
}

export const auditLimitTable = (): string =>
  markdownTable(
    [
      '`audit`',
      '`msg`',
      'lines of a subject at once',
      'further lines per minute',
      'subjects of one principal or address',
    ],
    Object.entries(AUDIT_EVENTS).map(([kind, { message, lines, linesPerWindow, subjectsPerSourceMax }]) => [
      `\`${kind}\``,
      `\`${message}\``,
      String(lines),
      String(linesPerWindow),
      String(subjectsPerSourceMax),
    ]),
  );
