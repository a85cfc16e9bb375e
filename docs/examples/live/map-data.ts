import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

/** The city of an airport, and its position in degrees east and north. */
interface Airport {
  readonly city: string;
  readonly at: readonly [number, number];
}

/** The outlines of the states, as TopoJSON. */
export function outlines(): unknown {
  return JSON.parse(data('us-10m.json'));
}

/** Every airport by its code. */
export function airports(): Record<string, Airport> {
  const [header = '', ...rows] = data('airports.csv').trim().split('\n');
  const columns = header.split(',');
  const [code, city, east, north] = ['iata', 'city', 'longitude', 'latitude'].map((name) =>
    columns.indexOf(name),
  );
  return Object.fromEntries(
    rows.map((row) => {
      const cells = cellsOf(row);
      const cell = (index = -1) => cells[index] ?? '';
      return [cell(code), { city: cell(city), at: [Number(cell(east)), Number(cell(north))] }];
    }),
  );
}

/** Splits a CSV row. Cells that contain commas are quoted. */
function cellsOf(row: string): string[] {
  return [...row.matchAll(/(?:^|,)(?:"([^"]*)"|([^,]*))/g)].map(([, quoted, plain]) => quoted ?? plain ?? '');
}

function data(name: string): string {
  const entry = createRequire(import.meta.url).resolve('vega-datasets');
  return readFileSync(join(dirname(entry), '../data', name), 'utf8');
}
