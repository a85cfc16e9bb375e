import { useMemo, useState } from 'preact/hooks';
import type { ConfigDescription } from '../../client/index.ts';
import { Feed, useFeeds } from '../feed.ts';
import { admin } from '../session.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { notify } from '../ui/notice.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import type { TabProps } from './tab-props.ts';
import { meaningOf } from './topic-rows.ts';

const SOURCES: Readonly<Record<ConfigDescription['source'], string>> = {
  topic: 'set on the topic',
  group: 'set on the group',
  'dynamic-broker': 'set on the node',
  'dynamic-default': 'set for all nodes',
  'static-broker': "in the node's config",
  default: 'default',
  unknown: 'unknown',
};

export function ConfigsTab({ topic: { name: topic }, may }: TabProps) {
  const configs = useMemo(() => new Feed(() => admin().describeConfigs({ topic }), 5_000), [topic]);
  useFeeds(configs);
  const [words, setWords] = useState('');
  const [edited, edit] = useState<string | undefined>(undefined);
  const { error } = configs;
  const all = configs.value.value ?? [];
  const isSet = ({ source }: ConfigDescription) => source === 'topic';
  const shown = [...all.filter(isSet), ...all.filter((each) => !isSet(each))].filter(({ name }) =>
    name.includes(words.toLowerCase().trim()),
  );
  const save = async (name: string, value: string | null) => {
    await admin().alterConfigs(topic, { [name]: value });
    await configs.refresh();
    edit(undefined);
    notify(value === null ? `Reset ${name} to its default` : `Set ${name} to ${value}`);
  };
  return (
    <section class="panel">
      <div class="panel-head">
        <SearchBox label="Search configs" value={words} change={setWords} />
      </div>
      {error.value && <Failure error={error.value} />}
      <ul class="configs">
        {shown.map((config) => (
          <li key={config.name} class={isSet(config) ? 'set' : ''}>
            <div>
              <b>{config.name}</b>
              <small>{config.documentation}</small>
            </div>
            {edited === config.name ? (
              <Editor
                config={config}
                save={(value) => save(config.name, value)}
                cancel={() => edit(undefined)}
              />
            ) : (
              <div class="value">
                <code>{config.isSensitive ? 'hidden' : config.value || '–'}</code>
                <small>{[meaningOf(config), SOURCES[config.source]].filter(Boolean).join(', ')}</small>
                {!config.readOnly && may('alterConfigs') && (
                  <button
                    type="button"
                    class="quiet"
                    aria-label={`Edit ${config.name}`}
                    onClick={() => edit(config.name)}
                  >
                    <Icon name="edit" />
                  </button>
                )}
              </div>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}

interface EditorProps {
  readonly config: ConfigDescription;
  readonly save: (value: string | null) => Promise<void>;
  readonly cancel: () => void;
}

/** Edits one config. The cluster validates the value, and its error message is shown. */
function Editor({ config, save, cancel }: EditorProps) {
  const [value, setValue] = useState(config.value ?? '');
  const [error, setError] = useState<unknown>(undefined);
  const attempt = (wanted: string | null) => void save(wanted).catch(setError);
  return (
    <form
      class="value"
      onSubmit={(event) => {
        event.preventDefault();
        attempt(value);
      }}
      onKeyDown={({ key }) => key === 'Escape' && cancel()}
    >
      <input
        autofocus
        aria-label={config.name}
        value={value}
        onInput={({ currentTarget }) => setValue(currentTarget.value)}
      />
      <button type="submit" class="main">
        Save
      </button>
      {config.source === 'topic' && (
        <button type="button" onClick={() => attempt(null)}>
          Default
        </button>
      )}
      <button type="button" class="quiet" aria-label="Cancel" onClick={cancel}>
        <Icon name="close" />
      </button>
      {error !== undefined && <Failure error={error} />}
    </form>
  );
}
