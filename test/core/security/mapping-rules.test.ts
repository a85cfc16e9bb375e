import { expect, test } from 'vitest';
import { mappingOf } from '../../../src/core/security/mapping-rules.ts';

const SUBJECT = 'CN=Alice,OU=ServiceUsers,O=Example';

test.each([
  ['DEFAULT', SUBJECT],
  ['RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/', 'Alice'],
  ['RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L', 'alice'],
  ['RULE:^CN=(.*?),OU=Others.*$/$1/, RULE:.*CN=([^,]*).*O=(\\w+)/$1@$2/U, DEFAULT', 'ALICE@EXAMPLE'],
  ['RULE:^CN=(.*?)$/$1/', 'Alice,OU=ServiceUsers,O=Example'],
  ['RULE:CN=Bob/bob/', undefined],
])('the rules %s produce %s', (rules, name) => {
  expect(mappingOf(rules)(SUBJECT)).toBe(name);
});

test('an invalid rule is rejected', () => {
  for (const rules of ['CN=x', 'RULE:a/b', 'DEFAULT DEFAULT', 'RULE:(/a/'])
    expect(() => mappingOf(rules), rules).toThrow(SyntaxError);
});
