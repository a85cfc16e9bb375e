import { useMemo, useState } from 'preact/hooks';
import type { ConfigDescription } from '../../client/index.ts';
import { Feed, useFeeds } from '../feed.ts';
import { admin } from '../session.ts';
import { Failure } from '../ui/failure.tsx';
import { Icon } from '../ui/icons.tsx';
import { notify } from '../ui/notice.tsx';
import { SearchBox } from '../ui/search-box.tsx';
import type { TabProps } from './tab-props.ts';
import { meaningOf, valueText } from './topic-rows.ts';

const SOURCES: Readonly<Record<ConfigDescription['source'], string>> = {
  topic: 'set on the topic',
  group: 'set on the group',
  'dynamic-broker': 'set on the node',
  'dynamic-default': 'set for all nodes',
  'static-broker': "in the node's config",
  default: 'default',
  unknown: 'unknown',
};

const TOPIC_SOURCES = { ...SOURCES, 'static-broker': 'chosen by the cluster' };

export const ConfigsTab = ({ topic, may }: TabProps) => (
  <ConfigList resource={{ topic: topic.name }} mayAlter={may('alterConfigs')} />
);

interface ListProps {
  readonly resource:
    | { readonly topic: string }
    | { readonly broker: number }
    | { readonly brokerLogger: number };
  readonly mayAlter: boolean;
}

const isSet = ({ source }: ConfigDescription) =>
  source === 'topic' || source === 'dynamic-broker' || source === 'dynamic-default';

/** Orders the configs that were set first, and those that cannot be edited last. */
const rankOf = (config: ConfigDescription) => (isSet(config) ? 0 : config.readOnly ? 2 : 1);

/** The documentation of a config marks names and values with backticks. */
const withCode = (text: string) =>
  text.split('`').map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part));

/** Lists and edits the configs of a topic or a broker, or a broker's log levels. */
export function ConfigList({ resource, mayAlter }: ListProps) {
  const configs = useMemo(
    () => new Feed(() => admin().describeConfigs(resource), 5_000),
    Object.values(resource),
  );
  useFeeds(configs);
  const [words, setWords] = useState('');
  const [edited, edit] = useState<string | undefined>(undefined);
  const { error } = configs;
  const sources = 'topic' in resource ? TOPIC_SOURCES : SOURCES;
  const all = configs.value.value ?? [];
  const shown = all
    .filter(({ name }) => name.toLowerCase().includes(words.toLowerCase().trim()))
    .sort((a, b) => rankOf(a) - rankOf(b));
  const save = async (name: string, value: string | null, isForAll: boolean) => {
    await admin().alterConfigs(isForAll ? { broker: 'all' } : resource, { [name]: value });
    await configs.refresh();
    edit(undefined);
    notify(value === null ? `Reset ${name} to its default` : `Set ${name} to ${value}`);
  };
  return (
    <section class="panel">
      <div class="panel-head">
        <SearchBox
          label={'brokerLogger' in resource ? 'Search loggers' : 'Search configs'}
          value={words}
          change={setWords}
        />
      </div>
      {error.value && <Failure error={error.value} />}
      <ul class="configs">
        {shown.map((config) => (
          <li key={config.name} class={isSet(config) ? 'set' : ''}>
            <div>
              <b>{config.name}</b>
              <small>{withCode(config.documentation ?? '')}</small>
            </div>
            {edited === config.name ? (
              <Editor
                config={config}
                isBroker={'broker' in resource}
                save={(value, isForAll) => save(config.name, value, isForAll)}
                cancel={() => edit(undefined)}
              />
            ) : (
              <div class="value">
                <code>{config.isSensitive ? 'hidden' : valueText(config.value)}</code>
                <small>{[meaningOf(config), sources[config.source]].filter(Boolean).join(', ')}</small>
                {!config.readOnly && mayAlter && (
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
  readonly isBroker: boolean;
  readonly save: (value: string | null, isForAll: boolean) => Promise<void>;
  readonly cancel: () => void;
}

/** Edits one config. The cluster validates the value, and its error message is shown. */
function Editor({ config, isBroker, save, cancel }: EditorProps) {
  const [value, setValue] = useState(config.value ?? '');
  const [error, setError] = useState<unknown>(undefined);
  const [isForAll, setForAll] = useState(isBroker && config.source === 'dynamic-default');
  const isStored = isSet(config) || (!isBroker && config.source === 'static-broker');
  const attempt = (wanted: string | null) => void save(wanted, isForAll).catch(setError);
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
      {isBroker && (
        <select
          aria-label="Apply to"
          value={isForAll ? 'all' : 'one'}
          onChange={({ currentTarget }) => setForAll(currentTarget.value === 'all')}
        >
          <option value="one">This node</option>
          <option value="all">All nodes</option>
        </select>
      )}
      <button type="submit" class="main">
        Save
      </button>
      {isStored && isForAll === (config.source === 'dynamic-default') && (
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
