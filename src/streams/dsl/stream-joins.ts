/** Adds the nodes of a join whose left side is a stream. */

import { checkedLater, oneOf } from '../../core/client/option-rules.ts';
import { TopologyError } from '../errors.ts';
import { toIds } from '../operators/key-conversion.ts';
import { currentRowJoin, sortedTableJoin, tableLookupJoin } from '../operators/lookup-join.ts';
import { repartition } from '../operators/repartition.ts';
import { type JoinInterval, type JoinKind, streamJoin } from '../operators/stream-join.ts';
import type { Lookup } from '../operators/tables.ts';
import type { Operator } from '../topology/node.ts';
import type { JoinWindow, TableJoinOptions } from './api.ts';
import {
  CLOSING_RULES,
  type ClosingOptions,
  checkOptions,
  type Duration,
  msOf,
  timingOf,
} from './options.ts';
import { TableChain } from './table-chain.ts';
import {
  accumulated,
  byKey,
  type Flow,
  type JoinArguments,
  joinerOf,
  output,
  resultOf,
  selectorOf,
  step,
  type Traits,
  typesOf,
} from './traits.ts';

/** Joins a stream with a table or a global table. */
export function joinTable(flow: Flow, kind: JoinKind, args: JoinArguments): Flow {
  const { graph } = flow;
  const [name, other, , options = {}] = args;
  const types = typesOf(flow);
  const joiner = joinerOf(types, args);
  if (kind === 'outerJoin')
    throw new TopologyError('outerJoin of a stream requires another stream; use leftJoin with a table');
  const label = `${kind}: ${name}`;
  if (other instanceof TableChain) {
    if (options.on)
      throw new TopologyError('a stream joins a table by key; call keyBy() first, or use a global table');
    checkOptions('a join of a stream and a table', options, {
      table: oneOf('as-of', 'loaded'),
      ...CLOSING_RULES,
    });
    const { table: mode, grace, idle } = options as TableJoinOptions;
    const join = { name, kind, table: other.lookup, joiner };
    if (other.order === 'sorted' && mode !== 'loaded') {
      const inputs = [byKey(flow, name, types), other.versions];
      const store = graph.store(name, 'join with an ordered table');
      const operator = sortedTableJoin(join, timingOf(options as ClosingOptions));
      return resultOf(flow, graph.add({ label, inputs, store, keyed: true, operator }), types, {
        order: accumulated(flow.traits.order) === 'timing' ? 'timing' : 'sorted',
      });
    }
    if (idle !== undefined)
      throw new TopologyError(
        'the option idle applies only to an as-of join with a table that follows ordered()',
      );
    const operator = tableLookupJoin(
      join,
      other.order,
      mode,
      grace === undefined ? undefined : msOf('grace', grace),
    );
    const inputs = [byKey(ableToWait(flow, other, name, operator), name, types), other.versions];
    return resultOf(flow, graph.add({ label, inputs, keyed: true, operator }), types);
  }
  const table = graph.globalTables.find((spec) => spec === other);
  if (!table)
    throw new TopologyError(`${kind} requires a stream, table or global table of the same application`);
  checkOptions('a join with a global table', options, { on: checkedLater });
  // A global table changes outside the task, so its rows must not be cached.
  const lookup: Lookup = (context) => (key) => context.store(table.name).getCommitted(key);
  const operator = currentRowJoin(
    { name, kind, table: lookup, joiner },
    options.on && selectorOf(types, options.on),
  );
  const inputs = [step(graph, flow.port, toIds(types))];
  const port = graph.add({ label, inputs, globalTopic: table.topic, operator });
  return resultOf(flow, port, types, { partitioned: flow.traits.partitioned });
}

/**
 * A topic that feeds a table cannot pause for it, so the records of the stream wait in a topic of their own. That requires
 * the edition, because a further topic prevents a rolling upgrade, and may lack an ACL. For the same reasons,
 * `omitNewWaitingTopics` removes the topic from an application that has state without it.
 */
function ableToWait(flow: Flow, table: TableChain, name: string, operator: Operator): Flow {
  const { graph, port, traits } = flow;
  const join = { label: name, inputs: [port, table.versions], operator };
  if (!traits.partitioned || !graph.wouldRace(join, table.order === 'timestamps')) return flow;
  if (graph.client.edition === undefined) {
    graph.racingJoins.push(name);
    return flow;
  }
  const delayed = repartition(graph, port, graph.unusedRepartitionName(`${name}-waiting`), {
    onlyDelays: true,
  });
  graph.waitingJoins.set(delayed.node.source?.topic as string, name);
  return { ...flow, port: delayed };
}

function intervalOf(window: JoinWindow): JoinInterval {
  checkOptions('a join of two streams', window, { within: checkedLater, ...CLOSING_RULES });
  const { within } = window;
  if (within === undefined)
    throw new TopologyError('a join of two streams requires a window, as in { within: { minutes: 5 } }');
  if (typeof within !== 'object' || within === null || !('before' in within || 'after' in within)) {
    const withinMs = msOf('within', within as Duration);
    return [withinMs, withinMs];
  }
  checkOptions('within', within, { before: checkedLater, after: checkedLater });
  return [msOf('before', within.before ?? 0), msOf('after', within.after ?? 0)];
}

/** Returns the results of a join of two streams, and a function that returns its late records. */
export function joinStreams(
  flow: Flow,
  other: Flow,
  kind: JoinKind,
  args: JoinArguments,
): [Flow, () => Flow] {
  const { graph } = flow;
  const [name, , , options = {}] = args;
  const window = options as JoinWindow;
  const types = (kind === 'outerJoin' && typesOf(other)) || typesOf(flow);
  const joiner = joinerOf(types, args);
  const interval = intervalOf(window);
  const [beforeMs, afterMs] = interval;
  const span = beforeMs === afterMs ? `within ${afterMs}` : `from -${beforeMs} to ${afterMs}`;
  const port = graph.add({
    label: kind,
    store: graph.store(name, `${kind} of streams ${span} ms`),
    inputs: [
      byKey(flow, `${name}-left`, types, name),
      // Only an outer join emits the keys of its right side.
      kind === 'outerJoin'
        ? byKey(other, `${name}-right`, types, name)
        : byKey(other, `${name}-right`, typesOf(other)),
    ],
    outputs: 2,
    operator: streamJoin(name, kind, joiner, interval, timingOf(window)),
  });
  const [a, b] = [flow.traits, other.traits];
  const traits: Partial<Traits> = {
    order: a.order === 'sorted' || b.order === 'sorted' ? 'timing' : a.order,
    isShuffled: true,
    isUnstable: a.isUnstable || b.isUnstable,
    hasOrigins: false,
  };
  return [resultOf(flow, port, types, traits), () => resultOf(flow, output(port, 1), types, traits)];
}
