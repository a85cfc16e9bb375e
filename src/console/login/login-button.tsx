import { useEffect } from 'preact/hooks';
import { nodes } from '../feeds.ts';
import { isLoginShown, loginProblem, logOut, showLogin, user } from '../session.ts';
import { Icon } from '../ui/icons.tsx';
import { lazyPage } from '../ui/lazy-page.tsx';

export const loadLogin = () => import('./login-dialog.tsx');

const LazyDialog = lazyPage(() => loadLogin().then((all) => all.LoginDialog));

const leave = () => logOut(nodes.value.peek()?.brokers ?? [], async () => (await loadLogin()).endSession());

/** The login button, or the logout button with the current user's name. */
export function Login({ isNeeded }: { readonly isNeeded: boolean }) {
  useEffect(() => {
    if ((isNeeded || loginProblem.value) && !user.value) showLogin(true);
  }, [isNeeded]);
  return (
    <>
      {user.value ? (
        <button
          type="button"
          class="quiet login"
          onClick={() => void leave()}
          title={`Log out ${user.value}`}
        >
          <Icon name="leave" />
          <span>Log out {user.value}</span>
        </button>
      ) : (
        <button type="button" class="quiet login" onClick={() => showLogin(true)} title="Log in">
          <Icon name="enter" />
          <span>Log in</span>
        </button>
      )}
      {isLoginShown.value && !user.value && <LazyDialog />}
    </>
  );
}
