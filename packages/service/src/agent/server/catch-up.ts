/**
 * Waits until a replicated state that started empty has been rebuilt from the Raft log. This is necessary after the old
 * state was damaged, for example by a power failure. The log is applied again once a leader reports which entries are
 * committed. Until then the state lacks pins, and the pin tracker must not run, because it would unpin them from the
 * IPFS node.
 */

import { retry } from '@quorate/base'
import type { Raft } from '@quorate/raft'

/**
 * Pause after a failed read barrier. A halting node fails each barrier immediately, so retries without a pause would
 * block the event loop and keep the halt from finishing.
 */
const PAUSE_MS = 250

/**
 * Resolves when a read barrier has succeeded. It retries after every error.
 *
 * @throws the signal's reason if it aborts
 */
export async function stateCaughtUp(raft: Pick<Raft<unknown>, 'readBarrier'>, signal: AbortSignal): Promise<void> {
  await retry(() => raft.readBarrier({ signal }), { firstPauseMs: PAUSE_MS, signal })
}
