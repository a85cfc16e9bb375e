/** Computes the results of a generated topology as a batch, without any code of `odradek/streams`. */

import { type Case, combine, type Event, type Step, type Topic, type WindowKind } from './cases.ts';

export function batchResults({ steps, topics }: Case): readonly Event[] {
  return steps.reduce((events, step) => apply(step, events, topics), topics[0].events);
}

function apply(step: Step, events: readonly Event[], topics: readonly Topic[]): readonly Event[] {
  const other = ('side' in step && topics.find(({ name }) => name === step.side.topic)?.events) || [];
  switch (step.op) {
    case 'keyBy':
      return events.map((event) => ({ ...event, key: `k${event.n % step.keys}` }));
    case 'filter':
      return events.filter(({ n }) => n % 3 !== 0);
    case 'coalesce':
    case 'mapAsync':
      return events;
    case 'merge':
      return [...events, ...other];
    case 'window':
      return byKey(events).flatMap((own) => windows(own, step.kind, step.ms));
    case 'process':
      return byKey(events).flatMap((own) => gapsAndSilences(own, step.ms));
    case 'running':
      return byKey(events).flatMap(running);
    case 'asOfRunning': {
      const versions = byKey(other).flatMap(running);
      return events.map(({ key, n, at }) => {
        const row = versions.findLast((each) => each.key === key && each.at <= at);
        return { key, at, n: combine(n, row?.n ?? null) };
      });
    }
    case 'maxBy':
      return byKey(events).flatMap((own) =>
        [...new Set(own.map(({ at }) => Math.floor(at / step.ms)))].map((window) => {
          const group = own.filter(({ at }) => Math.floor(at / step.ms) === window);
          const [best] = group.toSorted(
            (a, b) => (b.n % 2) - (a.n % 2) || a.at - b.at || (`${a.n}` < `${b.n}` ? -1 : 1),
          );
          return { ...group[group.length - 1], n: best.n };
        }),
      );
    case 'asOf':
    case 'loaded':
      return events.map(({ key, n, at }) => {
        const rows = other.filter((row) => row.key === key);
        // After a change of key, a table keeps the row with the newest event time instead of the last one.
        const latest = (step.side.isRekeyed ? byTime(rows) : rows).at(-1);
        const row = step.op === 'loaded' ? latest : byTime(rows).findLast((each) => each.at <= at);
        return { key, at, n: combine(n, row && row.n > 0 ? row.n : null) };
      });
    default: {
      const near = (a: Event, all: readonly Event[]) =>
        all.filter((b) => a.key === b.key && Math.abs(a.at - b.at) <= step.ms);
      const left = step.op === 'join' ? [] : events.filter((a) => near(a, other).length === 0);
      const right = step.op === 'outerJoin' ? other.filter((b) => near(b, events).length === 0) : [];
      return [
        ...events.flatMap((a) =>
          near(a, other).map((b) => ({ key: a.key, n: combine(a.n, b.n), at: Math.max(a.at, b.at) })),
        ),
        ...left.map((a) => ({ ...a, n: combine(a.n, null) })),
        ...right.map((b) => ({ ...b, n: combine(null, b.n) })),
      ];
    }
  }
}

/** @param events The events of one key, in time order. */
function windows(events: readonly Event[], kind: WindowKind, ms: number): Event[] {
  const groups: Event[][] = [];
  if (kind === 'session')
    for (const [i, event] of events.entries())
      if (i > 0 && event.at - events[i - 1].at <= ms) groups[groups.length - 1].push(event);
      else groups.push([event]);
  else {
    const stepMs = kind === 'hopping' ? ms / 2 : ms;
    const startsOf = ({ at }: Event) =>
      kind === 'sliding' ? [at - ms, at + 1] : [at - (at % stepMs), at - (at % stepMs) - stepMs];
    const length = kind === 'sliding' ? ms + 1 : ms;
    for (const start of new Set(events.flatMap(startsOf)))
      groups.push(events.filter(({ at }) => at >= start && at < start + length));
  }
  return groups
    .filter((group) => group.length > 0)
    .map((group) => ({ ...group[group.length - 1], n: group.reduce((sum, { n }) => sum + n, 0) }));
}

/** Emits, for each event, a value that depends on the order of all earlier timestamps. */
function running(events: readonly Event[]): Event[] {
  let n = 0;
  return events.map((event, i) => {
    if (event.at !== events[i - 1]?.at) n = combine(n, event.at);
    return { ...event, n };
  });
}

/** Adds the time since the previous timestamp to each value, and reports each silence of `ms`. */
function gapsAndSilences(events: readonly Event[], ms: number): Event[] {
  const times = [...new Set(events.map(({ at }) => at))];
  return [
    ...events.map((event) => ({
      ...event,
      n: event.n + event.at - (times[times.indexOf(event.at) - 1] ?? 0),
    })),
    ...times
      .filter((at, i) => i === times.length - 1 || times[i + 1] >= at + ms)
      .map((at) => ({ key: events[0].key, n: 1, at: at + ms })),
  ];
}

const byTime = (events: readonly Event[]): Event[] => events.toSorted((a, b) => a.at - b.at);

const byKey = (events: readonly Event[]): Event[][] =>
  [...new Set(events.map(({ key }) => key))].map((key) =>
    byTime(events.filter((event) => event.key === key)),
  );
