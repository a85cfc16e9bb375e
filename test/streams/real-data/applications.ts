/** Four applications on data of vega-datasets, each with the SQL that defines its results. */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import {
  calendar,
  count,
  first,
  hopping,
  json,
  last,
  max,
  type Stream,
  type StreamsApp,
  session,
  sum,
  tumbling,
} from '../../../src/streams/index.ts';

export const DATA = join(createRequire(import.meta.url).resolve('vega-datasets'), '../../data');

export interface Input {
  readonly topic: string;
  readonly key: string;
  readonly value: object;
  /** The position in the order of writing, on the scale of event time. With 0, it precedes the live run. */
  readonly writtenAt: number;
}

export interface Application {
  /** The partition count of each input topic. */
  readonly topics: Readonly<Record<string, number>>;
  /** The topics that are read as streams. */
  readonly streams: readonly string[];
  inputs(): Input[];
  /** Each result is an array with the columns of its query. */
  define(events: <V>(topic: string) => Stream<V>, app: StreamsApp): void;
  /** The query of each output topic. Of a topic whose name ends in `-table`, the last value of each key counts. */
  readonly queries: Readonly<Record<string, string>>;
}

const MINUTE_MS = 60_000;
const FLIGHTS = 4_000;
export const timestamp = ({ time }: { time: number }) => time;

const textOf = (file: string) => readFileSync(join(DATA, file), 'utf8');
const csv = (file: string) =>
  textOf(file)
    .trim()
    .split('\n')
    .slice(1)
    .map((line) => line.replace(/"[^"]*"/g, '').split(','));

/** Returns SQL for the first instant of the local day, week or quarter that contains a time. */
const startOf = (unit: string, zone: string, time = 'time') =>
  `epoch_ms(date_trunc('${unit}', to_timestamp(${time} / 1000) AT TIME ZONE '${zone}') AT TIME ZONE '${zone}')`;

interface Flight {
  readonly time: number;
  readonly origin: string;
  readonly destination: string;
  readonly delay: number;
}

const flightInputs = (): Input[] =>
  (JSON.parse(textOf('flights-20k.json')) as (Flight & { date: string })[])
    .slice(0, FLIGHTS)
    .map(({ date, origin, destination, delay }) => {
      const time = Date.parse(`${date} UTC`);
      return { topic: 'flights', key: origin, value: { time, origin, destination, delay }, writtenAt: time };
    });

const FLIGHTS_SQL = `flights AS (
  SELECT epoch_ms(strptime(date, '%Y/%m/%d %H:%M')) AS time, origin, destination, delay, row_number() OVER () AS n
  FROM read_json('flights-20k.json', columns = { date: 'TEXT', origin: 'TEXT', destination: 'TEXT', delay: 'INT' })
  LIMIT ${FLIGHTS})`;

const flights: Application = {
  topics: { flights: 3 },
  streams: ['flights'],
  inputs: flightInputs,
  define(events) {
    const departures = events<Flight>('flights');
    const arrivals = departures.keyBy(({ destination }) => destination);
    arrivals
      .groupByKey()
      .window(calendar({ unit: 'day', timeZone: 'America/Chicago' }))
      .aggregate('days', { flights: count(), worst: max(({ delay }) => delay) })
      .final()
      .map(({ key, start, value }) => [key, start, value.flights, value.worst])
      .to('arrivals');
    arrivals
      .leftJoin('connections', departures, (_, onward) => onward === null, { within: { hours: 1 } })
      .groupBy((isStranded) => (isStranded ? 'stranded' : 'connected'))
      .window(tumbling({ hours: 6 }))
      .aggregate('outcomes', count())
      .final()
      .map(({ key, start, value }) => [key, start, value])
      .to('connections');
  },
  queries: {
    arrivals: `WITH ${FLIGHTS_SQL}
      SELECT destination, ${startOf('day', 'America/Chicago')}, count(*), max(delay) FROM flights GROUP BY ALL`,
    connections: `WITH ${FLIGHTS_SQL}
      SELECT if(b.time IS NULL, 'stranded', 'connected'), greatest(a.time, b.time) // 21600000 * 21600000, count(*)
      FROM flights a LEFT JOIN flights b ON a.destination = b.origin AND abs(a.time - b.time) <= 3600000 GROUP BY ALL`,
  },
};

/** The airports have records as keys, and are loaded long after the event times of the flights. */
const airports: Application = {
  topics: { flights: 3, airports: 2 },
  streams: ['flights'],
  inputs: () => [
    ...csv('airports.csv').map(([iata, , , state]) => ({
      topic: 'airports',
      key: JSON.stringify({ iata }),
      value: { state },
      writtenAt: 0,
    })),
    ...flightInputs(),
  ],
  define(events, app) {
    const places = app.table('airports', { key: json<{ iata: string }>(), value: json<{ state: string }>() });
    const departures = events<Flight>('flights');
    departures
      .keyBy(({ destination }) => ({ iata: destination }))
      .join('located', places, ({ delay }, { state }) => ({ delay, state }), { table: 'loaded' })
      .groupBy(({ state }) => state)
      .window(calendar({ unit: 'week', timeZone: 'UTC' }))
      .aggregate(
        'weeks',
        sum(({ delay }) => delay),
      )
      .final()
      .map(({ key, start, value }) => [key, start, value])
      .to('delays');
    // Each departure replaces the row of its origin, which moves that row to the state of another destination.
    departures
      .toTable('latest')
      .join('bound-for', places, ({ delay }, { state }) => ({ delay, state }), {
        on: ({ destination }) => ({ iata: destination }),
      })
      .groupBy(({ state }) => state)
      .aggregate('states', { flights: count(), delay: sum(({ delay }) => delay) })
      .map(({ flights, delay }, state) => (flights > 0 ? [state, flights, delay] : null))
      .to('states-table');
  },
  queries: {
    delays: `WITH ${FLIGHTS_SQL}
      SELECT state, ${startOf('week', 'UTC')}, sum(delay) FROM flights JOIN 'airports.csv' ON iata = destination GROUP BY ALL`,
    'states-table': `WITH ${FLIGHTS_SQL}, latest AS (FROM flights QUALIFY n = max(n) OVER (PARTITION BY origin))
      SELECT state, count(*), sum(delay) FROM latest JOIN 'airports.csv' ON iata = destination GROUP BY ALL`,
  },
};

interface Price {
  readonly time: number;
  readonly symbol: string;
  readonly price: number;
}

const PRICES_SQL = `prices AS (SELECT symbol, epoch_ms(strptime(date, '%b %d %Y')) AS time, price FROM 'stocks.csv')`;

/** Prices date from midnight UTC, so a quarter in New York starts with the price of its second month. */
const stocks: Application = {
  topics: { prices: 3, index: 2 },
  streams: ['prices'],
  inputs: () =>
    [
      ...csv('stocks.csv').map(([symbol, date, price]) => ({
        topic: 'prices',
        value: { symbol, time: Date.parse(`${date} UTC`), price: Number(price) },
      })),
      ...csv('sp500-2000.csv').map(([date, , , , close]) => ({
        topic: 'index',
        value: { symbol: 'SPX', time: Date.parse(date), price: Number(close) },
      })),
    ].map(({ topic, value }) => ({ topic, key: value.symbol, value, writtenAt: value.time })),
  define(events, app) {
    const prices = events<Price>('prices');
    // Live, a value of the index can be written a moment after a price of a later day.
    const grace = { seconds: 1 };
    prices
      .keyBy(() => 'SPX')
      .leftJoin(
        'with-index',
        app.table<Price>('index', { timestamp }),
        ({ symbol, time }, index) => [symbol, time, index?.price ?? null],
        { grace },
      )
      .to('indexed');
    const price = ({ price }: Price) => price;
    prices
      .map(price)
      .groupByKey()
      .window(calendar({ unit: 'quarter', timeZone: 'America/New_York' }))
      .aggregate('quarters', { open: first(), high: max(Number), close: last() })
      .final()
      .map(({ key, start, value }) => [key, start, value.open, value.high, value.close])
      .to('candles');
  },
  queries: {
    indexed: `WITH ${PRICES_SQL}
      SELECT symbol, time, close FROM prices ASOF LEFT JOIN 'sp500-2000.csv' ON time >= epoch_ms(date)`,
    candles: `WITH ${PRICES_SQL}
      SELECT symbol, ${startOf('quarter', 'America/New_York')}, arg_min(price, time), max(price), arg_max(price, time)
      FROM prices GROUP BY ALL`,
  },
};

interface Quake {
  readonly id: string;
  readonly time: number;
  readonly net: string;
  readonly mag: number;
}

const QUAKES_SQL = `quakes AS (
  SELECT f.properties.time AS time, f.properties.net AS net, f.properties.mag AS mag
  FROM (SELECT unnest(features) AS f FROM read_json('earthquakes.json')))`;

/** Two feeds report each earthquake, up to ten minutes out of order. */
const earthquakes: Application = {
  topics: { quakes: 4 },
  streams: ['quakes'],
  inputs: () =>
    (
      JSON.parse(textOf('earthquakes.json')).features as {
        id: string;
        properties: Quake & { updated: number };
      }[]
    ).flatMap(({ id, properties: { time, net, mag, updated } }) =>
      [1, 7].map((feed) => ({
        topic: 'quakes',
        key: `${feed}-${net}`,
        value: { id, time, net, mag },
        writtenAt: time + ((updated * feed) % (10 * MINUTE_MS)),
      })),
    ),
  define(events) {
    const grace = { minutes: 10 };
    const quakes = events<Quake>('quakes').distinct('seen', ({ id }) => id, { within: 0, grace });
    quakes
      .groupBy(({ net }) => net)
      .window(session({ minutes: 20, grace }))
      .aggregate('swarms', { quakes: count(), worst: max(({ mag }) => mag) })
      .final()
      .map(({ key, start, end, value }) => [key, start, end, value.quakes, value.worst])
      .to('swarms');
    quakes
      .groupBy(({ mag }) => ({ magnitude: Math.floor(mag) }))
      .window(hopping({ hours: 3, every: { hours: 1 }, grace }))
      .aggregate('rates', count())
      .final()
      .map(({ key, start, value }) => [key.magnitude, start, value])
      .to('rates');
  },
  queries: {
    swarms: `WITH ${QUAKES_SQL},
      gaps AS (SELECT *, time - lag(time, 1, 0) OVER (PARTITION BY net ORDER BY time) > 1200000 AS starts FROM quakes),
      swarms AS (SELECT *, sum(starts::INT) OVER (PARTITION BY net ORDER BY time) AS swarm FROM gaps)
      SELECT net, min(time), max(time), count(*), max(mag) FROM swarms GROUP BY net, swarm`,
    rates: `WITH ${QUAKES_SQL}
      SELECT floor(mag), (time // 3600000 - back) * 3600000, count(*) FROM quakes, range(3) hops(back) GROUP BY ALL`,
  },
};

export const APPLICATIONS = { flights, airports, stocks, earthquakes };
