import { fileKeys } from '../../src/connectors/sinks/files/settings.ts';
import { kinds } from '../../src/connectors/sinks/kinds.ts';
import { SINK_METRICS } from '../../src/connectors/sinks/metrics.ts';
import { commonKeys, type KindKeys } from '../../src/connectors/sinks/settings.ts';
import { SOURCE_ADVICE } from '../../src/connectors/sources/errors.ts';
import { SOURCE_METRICS } from '../../src/connectors/sources/metrics.ts';
import { outboxKeys, sourceKeys, tableKeys } from '../../src/connectors/sources/settings.ts';
import { MIRROR_METRICS } from '../../src/mirrors/runner/metrics.ts';
import { accessTable } from './access-table.ts';
import { actionTable, auditLimitTable } from './audit-tables.ts';
import { brokerConfigTable } from './broker-config-table.ts';
import { commandHelp } from './command-help.ts';
import { configTable } from './config-table.ts';
import { clientErrorTable, kafkaErrorTable } from './error-tables.ts';
import { featureLevelTable } from './feature-level-table.ts';
import { headlineFigures } from './headline-figures.ts';
import { metricTable } from './metric-table.ts';
import { sinkErrorTable, sinkKeyTable } from './sink-tables.ts';
import { groupConfigTable, idleConfigTable, topicConfigTable } from './topic-config-table.ts';

/** A sink can have several names. Its table uses the last one. */
const stores = new Map(Object.entries(kinds).map(([name, load]) => [load, name]));

/** Compares schemas and not names, because other sinks have a `valueTypes` of their own. */
function withoutFileKeys(keys: KindKeys): KindKeys {
  const shared: KindKeys = fileKeys;
  return Object.fromEntries(Object.entries(keys).filter(([name, schema]) => schema !== shared[name]));
}

/** The Markdown generators, by the name used in a page's marker. */
export const sections: Readonly<Record<string, () => string | Promise<string>>> = {
  configs: configTable,
  'broker-configs': brokerConfigTable,
  'group-configs': groupConfigTable,
  'topic-configs': topicConfigTable,
  'idle-topic-configs': idleConfigTable,
  commands: commandHelp,
  access: accessTable,
  actions: actionTable,
  'audit-limits': auditLimitTable,
  'feature-levels': featureLevelTable,
  'headline-figures': headlineFigures,
  metrics: () => metricTable(),
  'client-errors': clientErrorTable,
  'kafka-errors': kafkaErrorTable,
  'sink-keys': () => sinkKeyTable(commonKeys),
  'sink-file-keys': () => sinkKeyTable(fileKeys),
  ...Object.fromEntries(
    Array.from(stores, ([load, name]) => [
      `sink-${name}`,
      async () => sinkKeyTable(withoutFileKeys((await load()).keys)),
    ]),
  ),
  'sink-metrics': () => metricTable(Object.values(SINK_METRICS)),
  'sink-errors': sinkErrorTable,
  'mirror-metrics': () => metricTable(Object.values(MIRROR_METRICS)),
  'source-keys': () => sinkKeyTable(sourceKeys),
  'source-table-keys': () => sinkKeyTable(tableKeys),
  'source-outbox-keys': () => sinkKeyTable(outboxKeys),
  'source-metrics': () => metricTable(Object.values(SOURCE_METRICS)),
  'source-errors': () => sinkErrorTable(SOURCE_ADVICE),
};
