import { nodes } from './feeds.ts';
import { servingNode } from './origins.ts';
import { origin } from './session.ts';

/** A banner shown when the node that served the page is down, or when no node responds. */
export function ConnectionBanner() {
  const own = servingNode(origin, nodes.value.value?.brokers ?? []);
  const isLost = nodes.error.value !== undefined;
  if (!isLost && !own?.isFenced) return null;
  return (
    <div class="problems">
      {isLost ? (
        <div class="bad" role="alert">
          <b>No node is responding</b>
          <span>The data shown is out of date. The console will reconnect automatically.</span>
        </div>
      ) : (
        <div class="warning" role="status">
          <b>Node {own?.id}, which served this page, is down</b>
          <span>The console is now connected through the other nodes.</span>
        </div>
      )}
    </div>
  );
}
