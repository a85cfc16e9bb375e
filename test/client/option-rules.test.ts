import { expect, test } from 'vitest';
import { OdradekLive } from '../../src/client/live/node.ts';
import { check, checkedLater, integer, object, oneOf } from '../../src/core/client/option-rules.ts';
import { checkOptions } from '../../src/queues/client/adding/job-options.ts';
import { tumbling } from '../../src/streams/dsl/options.ts';
import { settingsOf } from '../../src/streams/runtime/options.ts';

const OPTIONS = object({
  attempts: integer(1, 5),
  backoff: object({ type: oneOf('fixed', 'exponential'), delayMs: checkedLater }, { required: ['type'] }),
});

test.each([{}, { attempts: 5 }, { attempts: undefined, other: undefined }, { backoff: { type: 'fixed' } }])(
  '%j is valid',
  (options) => expect(OPTIONS(options, '')).toBeUndefined(),
);

test.each([
  [null, 'the options must be { attempts, backoff }, not null'],
  [{ attempts: '5' }, 'attempts must be an integer from 1 to 5, not "5"'],
  [{ attempts: Object.create(null) }, 'attempts must be an integer from 1 to 5, not {}'],
  [Object.create({ attempts: 6 }), 'attempts must be an integer from 1 to 5, not 6'],
  [{ backoff: {} }, 'backoff.type must be "fixed" or "exponential", not undefined'],
  [{ backoff: { type: 'fixed', delay: 1 } }, 'backoff.delay is unknown; did you mean delayMs?'],
  [{ constructor: 1 }, 'constructor is unknown'],
])('%j is rejected', (options, problem) => {
  expect(() => check('work', OPTIONS, options)).toThrow(`work: ${problem}`);
});

const bootstrap = 'ws://127.0.0.1:1';

test.each([
  ['a job', () => checkOptions('add', Object.create({ delay: 5 })), 'ClientError', 'INVALID_RECORD'],
  ['odradek/live', () => new OdradekLive({ bootstrap, x: 1 } as never), 'ClientError', 'INVALID_CONFIG'],
  [
    'streams',
    () => settingsOf({ applicationId: 'a', x: undefined } as never),
    'ClientError',
    'INVALID_CONFIG',
  ],
  ['a window', () => tumbling({ ms: 1, x: undefined } as never), 'TopologyError', 'INVALID_TOPOLOGY'],
])('an unknown option of %s fails with the error of that API', (_, call, name, code) => {
  expect(call).toThrow(expect.objectContaining({ name, code }));
});

test('a token given in place of the sasl option is not repeated in the error', () => {
  expect(() => new OdradekLive({ bootstrap, sasl: 's3cret' as never })).toThrow(
    /^client: sasl.token must be a function$/,
  );
});

test.each([
  ['delay', 'delayMs'],
  ['DELAY_MS', 'delayMs'],
  ['prioirty', 'priority'],
  ['kye', 'key'],
  ['partition', 'partitions'],
  ['to', undefined],
  ['email', undefined],
  ['timeoutMs', undefined],
  ['userId', undefined],
  ['', undefined],
])('the hint for the option %j is %s', (name, hint) => {
  const rules = {
    id: checkedLater,
    at: checkedLater,
    key: checkedLater,
    delayMs: checkedLater,
    priority: checkedLater,
    partitions: checkedLater,
  };
  expect(object(rules)({ [name]: 1 }, '')).toBe(`${name} is unknown${hint ? `; did you mean ${hint}?` : ''}`);
});
