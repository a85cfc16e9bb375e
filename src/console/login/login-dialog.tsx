import { useEffect, useState } from 'preact/hooks';
import { loginProblem, showLogin } from '../session.ts';
import { Dialog, Field, Form } from '../ui/dialog.tsx';
import { Failure } from '../ui/failure.tsx';
import { logIn } from './sessions.ts';
import { beginSingleSignOn, providerName } from './single-sign-on.ts';

// The first page loads all code for logins on demand, as one chunk.
export { endSession } from './sessions.ts';
export { finishSingleSignOn } from './single-sign-on.ts';

const close = () => showLogin(false);

export function LoginDialog() {
  const [isToken, setToken] = useState(false);
  const [username, setUsername] = useState('');
  const [secret, setSecret] = useState('');
  const [isKept, setKept] = useState(true);
  const [provider, setProvider] = useState<string | undefined>(undefined);
  useEffect(() => void providerName().then(setProvider), []);
  const submit = async () => {
    await logIn(isToken ? { token: secret.trim() } : { username, password: secret }, isKept);
    close();
  };
  return (
    <Dialog title="Log in to the cluster" close={close}>
      {loginProblem.value && (
        <div class="login-problem">
          <Failure error={{ message: loginProblem.value }} />
        </div>
      )}
      {provider && (
        <div class="single-sign-on">
          <Form submit={() => beginSingleSignOn(isKept)} action={`Continue with ${provider}`} />
        </div>
      )}
      <Form submit={submit} action="Log in" isReady={(isToken || username !== '') && secret !== ''}>
        <Field label="Method">
          <select
            value={String(isToken)}
            onChange={({ currentTarget }) => setToken(currentTarget.value === 'true')}
          >
            <option value="false">User and password</option>
            <option value="true">OAuth token</option>
          </select>
        </Field>
        {!isToken && (
          <Field label="User">
            <input
              autofocus
              autocomplete="username"
              value={username}
              onInput={({ currentTarget }) => setUsername(currentTarget.value)}
            />
          </Field>
        )}
        <Field label={isToken ? 'Token' : 'Password'}>
          <input
            type={'password'}
            autocomplete={isToken ? 'off' : 'current-password'}
            value={secret}
            onInput={({ currentTarget }) => setSecret(currentTarget.value)}
          />
        </Field>
        <label class="check">
          <input type="checkbox" checked={isKept} onChange={() => setKept(!isKept)} />
          Stay logged in when this tab reloads
        </label>
      </Form>
    </Dialog>
  );
}
