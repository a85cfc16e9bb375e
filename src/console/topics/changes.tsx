import { useState } from 'preact/hooks';
import { countOffsets } from '../../core/protocol/recovery/offset-gaps.ts';
import { ends } from '../cluster/history.ts';
import { logs, topics } from '../feeds.ts';
import { go } from '../navigation.ts';
import { admin } from '../session.ts';
import { count, counted } from '../text/format.ts';
import { Dialog, Field, Form, NumberInput, TypedName } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';

interface Props {
  readonly topic: string;
  readonly close: () => void;
}

const partitionsOf = (topic: string) =>
  topics.value.peek()?.find(({ name }) => name === topic)?.partitions ?? [];

export function AddPartitions({ topic, close }: Props) {
  const present = partitionsOf(topic).length;
  const [total, setTotal] = useState(present + 1);
  const add = async () => {
    await admin().createPartitions(topic, total);
    await topics.refresh();
    notify(`${topic} has ${counted(total, 'partition')} now`);
    close();
  };
  return (
    <Dialog title={`Add partitions to ${topic}`} close={close}>
      <Form submit={add} action="Add" isReady={total > present}>
        <p>
          Adding partitions changes how keys map to partitions. New records may go to a different partition
          than earlier records with the same key.
        </p>
        <Field label="Total partitions" hint={`Currently ${count(present)}`}>
          <NumberInput value={total} change={setTotal} min={present + 1} />
        </Field>
      </Form>
    </Dialog>
  );
}

/** Deletes records up to the current end offsets. Records that arrive later are kept. */
export function DeleteRecords({ topic, close }: Props) {
  const [typed, setTyped] = useState('');
  const known = ends.value?.topics.get(topic) ?? [];
  const records = known.reduce((sum, log) => sum + countOffsets(log.gaps, log.startOffset, log.endOffset), 0);
  const remove = async () => {
    const partitions = partitionsOf(topic).map(({ partition }) => ({ topic, partition }));
    await admin().deleteRecords(await admin().listOffsets(partitions, 'latest'));
    await logs.refresh();
    notify(`Deleted the records of ${topic}`);
    close();
  };
  return (
    <Dialog title={`Delete the records of ${topic}`} close={close}>
      <Form submit={remove} action="Delete permanently" isDanger isReady={typed === topic}>
        <p>
          This deletes all {count(records)} records from every replica. The topic and its configs are kept.
        </p>
        <TypedName name={topic} value={typed} change={setTyped} />
      </Form>
    </Dialog>
  );
}

export function DeleteTopic({ topic, close }: Props) {
  const [typed, setTyped] = useState('');
  const remove = async () => {
    await admin().deleteTopics([topic]);
    await topics.refresh();
    notify(`Deleted ${topic}`);
    go(['topics'], {}, { replace: true });
  };
  return (
    <Dialog title={`Delete ${topic}`} close={close}>
      <Form submit={remove} action="Delete permanently" isDanger isReady={typed === topic}>
        <p>
          This deletes the topic and its records from every node. Producers that still write to it will fail.
        </p>
        <TypedName name={topic} value={typed} change={setTyped} />
      </Form>
    </Dialog>
  );
}
