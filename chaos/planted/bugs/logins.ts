import type { PlantedBug } from '../planted-bug.ts';

const COMMON = {
  row: 'security',
  scenario: 'logins',
  seedsMax: 20,
  trips: 'an unauthenticated client was served',
} as const;

const SESSIONS = { ...COMMON, scenario: 'removedUsers', trips: 'a removed user was served' } as const;

/** Bugs in authentication. */
export const LOGIN_BUGS: readonly PlantedBug[] = [
  {
    name: 'any password fits',
    file: 'src/core/security/mechanisms.ts',
    replace: 'return isEqual(digests.hash(hash, clientKey), storedKey);',
    by: 'return clientKey.length > 0;',
    ...COMMON,
  },
  {
    name: 'requests served after a failed login',
    file: 'src/core/server/apis/auth/authenticator.ts',
    replace: 'await this.#failed(from, attempt.mechanism, error);',
    by: 'if (error instanceof AuthenticationError) caller.identify({ type: USER, name: error.user });',
    ...COMMON,
  },
  {
    name: 'a new console session is judged by stale metadata',
    file: 'src/core/server/apis/auth/authenticator.ts',
    replace: 'if (catchingUp) await catchingUp;',
    by: 'catchingUp?.catch(() => {});',
    row: COMMON.row,
    scenario: 'scripted',
    seedsMax: 1,
    test: { file: 'test/node/console-sessions.test.ts', title: 'has not seen a session yet' },
  },
  {
    name: 'nodes known by their names alone',
    file: 'src/core/server/apis/auth/access-control.ts',
    replace: 'if (!hasNodeCredentials || acceptUnprovenNodes) return isPeer(from);',
    by: 'return true;',
    ...COMMON,
  },
  {
    name: 'sessions outlive their user',
    file: 'src/core/server/apis/auth/sessions.ts',
    replace: 'if (!hasSameCredentials(before, after))',
    by: 'if (false)',
    ...SESSIONS,
  },
  {
    name: 'sessions kept by an isolated node',
    file: 'src/core/server/membership/isolation-watch.ts',
    replace: 'onChange(isIsolated);',
    by: 'onChange(false);',
    ...SESSIONS,
  },
];
