import type { Clock, Counter, Histogram, Meter, Metric, Sample } from '../ports.ts';

/** Default latency buckets, from 0.1 ms (a request served from memory) to 10 s (a timeout). */
const SECONDS_BUCKETS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10,
];

const CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

/** A series that a collector reported. It is kept so that the next scrape can reuse its formatted labels. */
interface Sampled {
  readonly labelValues: readonly string[];
  readonly labels: string;
  value: number;
}

interface Scraped {
  readonly contentType: string;
  readonly body: string;
}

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
  #inFlight: Promise<Scraped> | undefined;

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

  /** Collects all metrics and renders them as text. Concurrent calls share one scrape. */
  scrape(): Promise<Scraped> {
    this.#inFlight ??= this.#scrape().finally(() => {
      this.#inFlight = undefined;
    });
    return this.#inFlight;
  }

  async #scrape(): Promise<Scraped> {
    for (const family of this.#families.values()) family.beginScrape();
    const sample: Sample = (metric, value, ...labels) => {
      this.#family(metric).sample(labels, value);
    };
    await Promise.all(this.#collectors.map((collect) => collect(sample)));
    const blocks = [...this.#families.values()].map((family) => family.render());
    return { contentType: CONTENT_TYPE, body: `${blocks.join('\n\n')}\n` };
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
  readonly #metric: Metric;
  readonly #children = new Map<string, { readonly labels: string; readonly child: Child }>();
  /**
   * The series that collectors reported. The first `#count` entries belong to the current scrape, and the
   * rest to the previous scrape.
   */
  readonly #sampled: Sampled[] = [];
  #count = 0;

  constructor(metric: Metric) {
    this.#metric = metric;
  }

  child<C extends Child>(labels: readonly string[], create: () => C): C {
    const key = labels.join('\0');
    const known = this.#children.get(key);
    // The cast is safe: all series of a metric have the same type, so the existing series has the type that
    // `create` returns.
    if (known) return known.child as C;
    const child = create();
    this.#children.set(key, { labels: this.#formatLabels(labels), child });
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
    else this.#sampled[at] = { labelValues, labels: this.#formatLabels(labelValues), value };
  }

  render(): string {
    const { name, help, type } = this.#metric;
    const lines = [`# HELP ${name} ${escapeHelp(help)}`, `# TYPE ${name} ${type}`];
    for (const { labels, child } of this.#children.values()) lines.push(...child.lines(name, labels));
    this.#sampled.length = this.#count;
    for (const { labels, value } of this.#sampled) lines.push(sampleLine(name, labels, value));
    return lines.join('\n');
  }

  #formatLabels(values: readonly string[]): string {
    const { labels = [] } = this.#metric;
    return labels.map((name, i) => `${name}="${escapeLabel(values[i] ?? '')}"`).join(',');
  }
}

const escapeHelp = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
const escapeLabel = (text: string): string => escapeHelp(text).replaceAll('"', '\\"');

function sampleLine(name: string, labels: string, value: number): string {
  return `${labels === '' ? name : `${name}{${labels}}`} ${formatNumber(value)}`;
}

function formatNumber(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf';
  return value === Number.NEGATIVE_INFINITY ? '-Inf' : String(value);
}

function isSame(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((value, i) => value === other[i]);
}

/** A counter or histogram with fixed label values. */
interface Child {
  lines(name: string, labels: string): string[];
}

class CounterChild implements Counter, Child {
  #total = 0;

  add(amount = 1): void {
    this.#total += amount;
  }

  lines(name: string, labels: string): string[] {
    return [sampleLine(name, labels, this.#total)];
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

  lines(name: string, labels: string): string[] {
    const otherLabels = labels === '' ? '' : `,${labels}`;
    let count = 0;
    const buckets = Array.from(this.#counts, (inBucket, i) => {
      count += inBucket;
      return sampleLine(`${name}_bucket`, `le="${this.#bounds[i] ?? '+Inf'}"${otherLabels}`, count);
    });
    return [
      ...buckets,
      sampleLine(`${name}_sum`, labels, this.#sum),
      sampleLine(`${name}_count`, labels, count),
    ];
  }
}
