/**
 * The web console, which every node serves. It runs in the browser as an ordinary client, so it may import
 * `client/` but no server or CLI code.
 *
 * `shell.tsx` holds the page layout and lists the sections. Each section has a directory, with logic in `.ts`
 * files and views in `.tsx` files. `feeds.ts` polls the cluster state.
 */
import { render } from 'preact';
import { nodes } from './feeds.ts';
import { loadLogin } from './login/login-button.tsx';
import { logOutIfRejected, restoreSession } from './session.ts';
import { Shell } from './shell.tsx';

nodes.error.subscribe((error) => logOutIfRejected(error, nodes.value.peek()?.brokers ?? []));
restoreSession();

const start = () => render(<Shell />, document.body);
// An OpenID Connect provider sends the user back with these parameters.
if (/[?&](code|error)=/.test(location.search))
  void loadLogin()
    .then(({ finishSingleSignOn }) => finishSingleSignOn())
    .finally(start);
else start();
