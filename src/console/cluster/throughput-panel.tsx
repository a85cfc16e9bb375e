import { useComputed } from '@preact/signals';
import { nodes } from '../feeds.ts';
import { bytes, rate, shortCount } from '../text/format.ts';
import { Chart } from '../ui/chart.tsx';
import { rates, samples } from './history.ts';
import { totalOf } from './throughput.ts';

/** Shows the write throughput of the cluster, and its history by leader. */
export function ThroughputPanel() {
  const ids = useComputed(() => (nodes.value.value?.brokers ?? []).map(({ id }) => id).sort((a, b) => a - b));
  const data = useComputed(() => [
    samples.value.map(({ seconds }) => seconds),
    ...ids.value.map((id) => samples.value.map(({ byNode }) => byNode.get(id)?.records ?? 0)),
  ]);
  const total = rates.value && totalOf(rates.value.byNode.values());
  return (
    <section class="panel throughput" aria-label="Write throughput">
      <dl class="figures">
        <div>
          <dt>Records written</dt>
          <dd>
            {rate(total?.records)}
            {total && <small>/s</small>}
          </dd>
        </div>
        <div>
          <dt>Bytes written</dt>
          <dd>
            {total ? bytes(total.bytes) : '–'}
            {total && <small>/s</small>}
          </dd>
        </div>
      </dl>
      <Chart
        label="Records written per second in recent minutes, by leader"
        lines={ids.value.map((node) => ({ node, label: `node ${node}` }))}
        data={data.value}
        format={shortCount}
        height={150}
      />
    </section>
  );
}
