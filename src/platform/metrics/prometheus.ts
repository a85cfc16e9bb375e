import type { Clock, Counter, Histogram, Meter, Metric, Sample } from '../ports.ts';

/** Default latency buckets, from 0.1 ms (a request served from memory) to 10 s (a timeout). */
const SECONDS_BUCKETS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10,
];

/** A series as prom-client's registry prints it. */
interface Value {
  /** The labels of the whole series. prom-client keeps their text while this is the same object. */
  readonly sharedLabels: Labels;
  /** The labels that only this line has. */
  readonly labels: Labels;
  readonly value: number;
  readonly metricName?: string;
}

/** A value that was reported at a scrape, kept for the next one. */
interface Sampled extends Value {
  readonly labelValues: readonly string[];
  value: number;
}

interface Scraped {
  readonly contentType: string;
  readonly body: string;
}

type Labels = Readonly<Record<string, string | number>>;
const NO_LABELS: Labels = {};

type Collector = (sample: Sample) => void | Promise<void>;

/**
 * Implements the Meter port and renders Prometheus' text exposition format (version 0.0.4). Values are plain
 * number fields, so recording costs a few additions.
 *
 * Each node has its own instance, since several nodes may share a process.
 */
export class PrometheusMeter implements Meter {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #families = new Map<string, Family>();
  readonly #collectors: Collector[] = [];
  #underWay: Promise<Scraped> | undefined;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  counter(metric: Metric, ...labels: readonly string[]): Counter {
    return this.#family(metric).child(labels, () => new CounterChild());
  }

  histogram(metric: Metric, ...labels: readonly string[]): Histogram {
    return this.#family(metric).child(labels, () => new HistogramChild(metric.buckets ?? SECONDS_BUCKETS));
  }

  onScrape(collect: Collector): void {
    this.#collectors.push(collect);
  }

  now(): number {
    return this.#clock.monotonicMs() / 1000;
  }

  /** Concurrent calls share one scrape. */
  scrape(): Promise<Scraped> {
    this.#underWay ??= this.#scrape().finally(() => {
      this.#underWay = undefined;
    });
    return this.#underWay;
  }

  async #scrape(): Promise<Scraped> {
    // Once bundled, a CommonJS package has a default export alone.
    const { Registry } = (await import('prom-client')).default;
    for (const family of this.#families.values()) family.beginScrape();
    const sample: Sample = (metric, value, ...labels) => {
      this.#family(metric).sample(labels, value);
    };
    await Promise.all(this.#collectors.map((collect) => collect(sample)));
    const registry = new Registry();
    type Printable = Parameters<typeof registry.registerMetric>[0];
    for (const family of this.#families.values()) registry.registerMetric(family as unknown as Printable);
    return { contentType: registry.contentType, body: await registry.metrics() };
  }

  #family(metric: Metric): Family {
    const known = this.#families.get(metric.name);
    if (known) return known;
    const created = new Family(metric);
    this.#families.set(metric.name, created);
    return created;
  }
}

/** All series of one metric. */
class Family {
  readonly name: string;
  readonly #metric: Metric;
  readonly #children = new Map<string, { readonly labels: Labels; readonly child: Child }>();
  /** The first `#count` entries belong to the current scrape, and the rest to the previous one. */
  readonly #sampled: Sampled[] = [];
  #count = 0;

  constructor(metric: Metric) {
    this.name = metric.name;
    this.#metric = metric;
  }

  child<C extends Child>(labels: readonly string[], create: () => C): C {
    const key = labels.join('\0');
    const known = this.#children.get(key);
    // A metric has a single type, so an existing child has the type that `create` returns.
    if (known) return known.child as C;
    const child = create();
    this.#children.set(key, { labels: this.#labelled(labels), child });
    return child;
  }

  beginScrape(): void {
    this.#count = 0;
  }

  /**
   * Records the value of one series. Collectors mostly report series in the same order at every scrape, so
   * the entry at this index can usually be reused. That avoids formatting its labels again, which is the main
   * cost with thousands of series.
   */
  sample(labelValues: readonly string[], value: number): void {
    const at = this.#count++;
    const last = this.#sampled[at];
    if (last && isSame(last.labelValues, labelValues)) last.value = value;
    else
      this.#sampled[at] = {
        sharedLabels: this.#labelled(labelValues),
        labels: NO_LABELS,
        value,
        labelValues,
      };
  }

  #labelled(values: readonly string[]): Labels {
    return Object.fromEntries((this.#metric.labels ?? []).map((name, i) => [name, values[i] ?? '']));
  }

  async get() {
    const { name, help, type } = this.#metric;
    const kept = [...this.#children.values()].flatMap(({ labels, child }) => child.values(name, labels));
    this.#sampled.length = this.#count;
    return { name, help, type, values: kept.concat(this.#sampled) };
  }
}

function isSame(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((value, i) => value === other[i]);
}

interface Child {
  values(name: string, sharedLabels: Labels): Value[];
}

class CounterChild implements Counter, Child {
  #total = 0;

  add(amount = 1): void {
    this.#total += amount;
  }

  values(_name: string, sharedLabels: Labels): Value[] {
    return [{ sharedLabels, labels: NO_LABELS, value: this.#total }];
  }
}

class HistogramChild implements Histogram, Child {
  readonly #bounds: readonly number[];
  /** Non-cumulative observation counts per bucket. The last bucket is `+Inf`. */
  readonly #counts: Float64Array;
  #sum = 0;

  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    const bounds = this.#bounds;
    let i = 0;
    while (i < bounds.length && value > (bounds[i] ?? 0)) i++;
    this.#counts[i] = (this.#counts[i] ?? 0) + 1;
    this.#sum += value;
  }

  values(name: string, sharedLabels: Labels): Value[] {
    let count = 0;
    const values: Value[] = [];
    this.#counts.forEach((inBucket, i) => {
      count += inBucket;
      const le = this.#bounds[i] ?? '+Inf';
      values.push({ metricName: `${name}_bucket`, sharedLabels, labels: { le }, value: count });
    });
    values.push({ metricName: `${name}_sum`, sharedLabels, labels: NO_LABELS, value: this.#sum });
    values.push({ metricName: `${name}_count`, sharedLabels, labels: NO_LABELS, value: count });
    return values;
  }
}
