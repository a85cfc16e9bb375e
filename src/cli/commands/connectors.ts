import { type Connector, counted } from '../../connectors/runtime/list/connector.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, text } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';

export const connectorsCommand = commandGroup('connectors', 'Show the state of sources, sinks and mirrors', [
  command('list', 'List the sources, sinks and mirrors, with their state, lag and stale tables', {
    parameters: { name: text('List only those whose name contains this text') },
    examples: { 'Show each problem with its cause and its repair': '$0 connectors list' },
    run: list,
  }),
]);

async function list({ bootstrap, json, name }: CommonOptions & { name: string | undefined }): Promise<void> {
  const { listConnectors } = await import('../../connectors/runtime/list/list.ts');
  const found = await withConnection(bootstrap, ({ client }) =>
    listConnectors(client, { name, nowMs: Date.now }),
  );
  if (json) return sayJson(found);
  say(connectorsText(found.connectors));
  for (const text of found.notes) note(text);
}

export function connectorsText(connectors: readonly Connector[]): string {
  if (connectors.length === 0) return 'No connectors were found.';
  const rows = connectors.map(({ kind, name, state, lag, lagUnit, staleCount, summary }) => [
    kind,
    name,
    state,
    lag === null ? null : counted(lag, lagUnit === 'bytes' ? 'byte' : 'record'),
    staleCount,
    summary,
  ]);
  const problems = connectors.flatMap(({ kind, name, problems }) =>
    problems.map(({ subject, cause, message, repair, sinceMs }) => {
      const since = sinceMs === null ? '' : ` since ${new Date(sinceMs).toISOString()}`;
      // Every further line is indented, so that a message cannot fake a row or another problem.
      const lines = [...message.split('\n'), ...(repair ? `Repair: ${repair}`.split('\n') : [])];
      const title = `${kind} ${name}${subject === null ? '' : `, ${subject}`}: ${cause}${since}`;
      return [title, ...lines.map((line) => `  ${line}`)].map((line) => printable(line)).join('\n');
    }),
  );
  return [table(['KIND', 'NAME', 'STATE', 'LAG', 'STALE', 'COPIES'], rows), ...problems].join('\n\n');
}
