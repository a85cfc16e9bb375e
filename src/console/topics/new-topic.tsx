import { useEffect, useState } from 'preact/hooks';
import { nodes, topics } from '../feeds.ts';
import { go } from '../navigation.ts';
import { admin } from '../session.ts';
import { Dialog, Field, Form, NumberInput } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';
import { configsOf, nameProblem, storedConfigsText } from './topic-rows.ts';

interface Props {
  readonly close: () => void;
  /** An existing topic whose partition count and configs are copied. */
  readonly like?: string;
}

export function NewTopic({ close, like }: Props) {
  const model = topics.value.peek()?.find(({ name }) => name === like);
  const brokers = nodes.value.peek()?.brokers.length ?? 1;
  const [name, setName] = useState('');
  const [partitions, setPartitions] = useState(model?.partitions.length ?? 6);
  const [replicas, setReplicas] = useState(model?.partitions[0]?.replicas.length ?? Math.min(3, brokers));
  const [configs, setConfigs] = useState('');
  useEffect(() => {
    // If the user may not describe the configs, leave the field empty.
    if (like !== undefined)
      void admin()
        .describeConfigs({ topic: like })
        .then(storedConfigsText)
        .then(setConfigs, () => {});
  }, [like]);
  const problem = nameProblem(name);
  const create = async () => {
    const wanted = { partitions, replicationFactor: replicas, configs: configsOf(configs) };
    await admin().createTopic({ name, ...wanted });
    await topics.refresh();
    notify(`Created ${name}`);
    close();
    go(['topics', name]);
  };
  return (
    <Dialog title={like === undefined ? 'New topic' : `New topic like ${like}`} close={close}>
      <Form submit={create} action="Create" isReady={name !== '' && !problem}>
        <Field label="Name" hint={problem}>
          <input
            required
            autofocus
            value={name}
            onInput={({ currentTarget }) => setName(currentTarget.value)}
          />
        </Field>
        <div class="fields">
          <Field label="Partitions" hint="Can be increased later, but not decreased">
            <NumberInput value={partitions} change={setPartitions} max={10_000} />
          </Field>
          <Field label="Replicas" hint="Each replica is on a different node">
            <NumberInput value={replicas} change={setReplicas} max={brokers} />
          </Field>
        </div>
        <Field label="Configs" hint="One per line, such as retention.ms=3600000">
          <textarea
            rows={4}
            spellcheck={false}
            value={configs}
            onInput={({ currentTarget }) => setConfigs(currentTarget.value)}
          />
        </Field>
      </Form>
    </Dialog>
  );
}
