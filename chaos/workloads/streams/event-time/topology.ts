/** Builds a generated topology. `checker/event-time/batch.ts` computes the same results. */

import { json } from '../../../../src/client/index.ts';
import {
  fold,
  hopping,
  maxBy,
  type Stream,
  type StreamsBuilder,
  session,
  sliding,
  sum,
  tumbling,
} from '../../../../src/streams/dsl/index.ts';
import { type Case, combine, type Event, type Side, type Step } from '../../../checker/event-time/cases.ts';

const WINDOWS = {
  tumbling,
  sliding,
  session,
  hopping: (size: { ms: number; grace: number }) => hopping({ ...size, every: size.ms / 2 }),
};

const runningOf = (stream: Stream<number>, name: string, grace: number) =>
  stream
    .ordered(`${name}-ordered`, { grace })
    .groupByKey()
    .aggregate(
      `${name}-running`,
      fold({
        initial: { n: 0, at: 0 },
        add: (state, _: number, at) => (at === state.at ? state : { n: combine(state.n, at), at }),
      }),
    )
    .map(({ n }) => n);

/** The topics of the case have the given prefix. An event whose `n` is 0 only advances the time. */
export function defineTopology(
  app: StreamsBuilder,
  { steps, topics }: Case,
  prefix: string,
  lookUp: () => Promise<void>,
): Stream<number> {
  const options = { value: json<Event>(), timestamp: ({ at }: Event) => at };
  const streamOf = ({ topic, isRekeyed }: Side): Stream<number> => {
    const events = app.stream(prefix + topic, options).filter(({ n }) => n !== 0);
    return (isRekeyed ? events.keyBy(({ key }) => key) : events).map(({ n }) => n);
  };
  const tableOf = (side: Side) =>
    (side.isRekeyed
      ? streamOf(side).toTable(side.topic)
      : app.table(prefix + side.topic, options).map(({ n }) => n)
    ).filter((n) => n > 0);

  const append = (stream: Stream<number>, step: Step, i: number): Stream<number> => {
    const name = `step${i}`;
    switch (step.op) {
      case 'keyBy':
        return stream.keyBy((n) => `k${n % step.keys}`);
      case 'filter':
        return stream.filter((n) => n % 3 !== 0);
      case 'coalesce':
        return stream.coalesce();
      case 'mapAsync':
        return stream.mapAsync((n) => lookUp().then(() => n), { concurrency: step.concurrency });
      case 'merge':
        return stream.merge(streamOf(step.side));
      case 'window':
        return stream
          .groupByKey()
          .window(WINDOWS[step.kind]({ ms: step.ms, grace: step.grace }))
          .aggregate(name, sum(Number))
          .final()
          .keyBy(({ key }) => key)
          .map(({ value }) => value);
      case 'process':
        return stream.process<readonly [previous: number, last: number], number>(name, {
          grace: step.grace,
          onRecord(n, context) {
            const [previous, last] = context.state ?? [0, 0];
            context.state = [context.timestamp === last ? previous : last, context.timestamp];
            context.clearTimer(last + step.ms);
            context.setTimer(context.timestamp + step.ms);
            context.emit(n + context.timestamp - context.state[0]);
          },
          onTimer: (_, context) => context.emit(1),
        });
      case 'running':
        return runningOf(stream, name, step.grace).toStream().map(Number);
      case 'asOfRunning':
        return stream.leftJoin(name, runningOf(streamOf(step.side), name, step.sideGrace), combine, {
          grace: step.grace,
        });
      case 'maxBy':
        return stream
          .groupByKey()
          .window(tumbling({ ms: step.ms, grace: step.grace }))
          .aggregate(
            name,
            maxBy((n) => n % 2),
          )
          .final()
          .keyBy(({ key }) => key)
          .map(({ value }) => value);
      case 'asOf':
      case 'loaded':
        return stream.leftJoin(name, tableOf(step.side), combine, {
          table: step.op === 'asOf' ? 'as-of' : 'loaded',
          grace: step.grace,
        });
      default:
        return stream[step.op as 'outerJoin'](name, streamOf(step.side), combine, {
          within: step.ms,
          grace: step.grace,
        });
    }
  };
  return steps.reduce(append, streamOf({ topic: topics[0].name, isRekeyed: false }));
}
