/**
 * The demo's result for one airport. It holds sums and a maximum, so that two results can be merged; the mean
 * delay is derived.
 */
export interface AirportDepartures {
  departures: number;
  delayTotal: number;
  delayWorst: number;
}

/** Departure totals by airport. */
export class Departures {
  readonly airports = new Map<string, AirportDepartures>();

  add(origin: string, delay: number): void {
    const airport = this.airports.get(origin);
    if (!airport) {
      this.airports.set(origin, { departures: 1, delayTotal: delay, delayWorst: delay });
      return;
    }
    airport.departures++;
    airport.delayTotal += delay;
    if (delay > airport.delayWorst) airport.delayWorst = delay;
  }

  merge(other: Departures): void {
    for (const [origin, theirs] of other.airports) {
      const mine = this.airports.get(origin);
      if (!mine) {
        this.airports.set(origin, { ...theirs });
        continue;
      }
      mine.departures += theirs.departures;
      mine.delayTotal += theirs.delayTotal;
      mine.delayWorst = Math.max(mine.delayWorst, theirs.delayWorst);
    }
  }

  get total(): number {
    let total = 0;
    for (const airport of this.airports.values()) total += airport.departures;
    return total;
  }

  busiest(count: number): [origin: string, airport: AirportDepartures][] {
    return [...this.airports].sort(([, a], [, b]) => b.departures - a.departures).slice(0, count);
  }

  /** Returns one line for each airport whose totals differ. */
  differences(other: Departures): string[] {
    const origins = new Set([...this.airports.keys(), ...other.airports.keys()]);
    return [...origins].sort().flatMap((origin) => {
      const mine = JSON.stringify(this.airports.get(origin));
      const theirs = JSON.stringify(other.airports.get(origin));
      return mine === theirs ? [] : [`${origin}: expected ${mine}, got ${theirs}`];
    });
  }

  toText(): string {
    return [...this.airports]
      .map(([origin, a]) => `${origin} ${a.departures} ${a.delayTotal} ${a.delayWorst}`)
      .join(';');
  }

  static fromText(text: string): Departures {
    const result = new Departures();
    for (const row of text.split(';')) {
      const [origin, departures, delayTotal, delayWorst] = row.split(' ');
      if (!origin) continue;
      result.airports.set(origin, {
        departures: Number(departures),
        delayTotal: Number(delayTotal),
        delayWorst: Number(delayWorst),
      });
    }
    return result;
  }
}
