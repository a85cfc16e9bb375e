import { useFeeds } from '../feed.ts';
import { moving } from '../feeds.ts';
import { operation, progressText, sentence, stateText, titleOf } from '../moves/operation.ts';
import { linkTo } from '../route.ts';
import { counted } from '../text/format.ts';

/** Shows the running operation, or the moves that were started without one. */
export function MoveNotice() {
  useFeeds(operation);
  const running = operation.value.value?.endedMs === null ? operation.value.value : undefined;
  if (!running && moving.value.size === 0) return null;
  const title = running
    ? `${titleOf(running)}: ${stateText(running)}`
    : `${counted(moving.value.size, 'partition')} moving`;
  const text = running
    ? [running.obstacle && sentence(running.obstacle.message), progressText(running)]
        .filter(Boolean)
        .join(' ')
    : 'The old replicas serve each partition until the new ones are in sync.';
  return (
    <ul class="problems" aria-label="Moves">
      <li class={running?.obstacle ? 'warning' : 'activity'}>
        <b>
          <a href={linkTo(['moves'])}>{title}</a>
        </b>
        <span>{text}</span>
      </li>
    </ul>
  );
}
