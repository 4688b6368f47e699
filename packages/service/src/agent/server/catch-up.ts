/**
 * Waits until a replicated state that started empty is rebuilt from the log. This happens after the old state was damaged, for example by a
 * loss of power. The log is applied again once a leader says which entries are committed. Until then pins are missing in the state, and the
 * tracker must not run, because it would unpin them from the IPFS node.
 */

import { retry } from '@quorate/base'
import type { Raft } from '@quorate/raft'

/** Pause after a refused read barrier. Without it, a node that halts and refuses at once would block the event loop, and with it the halt. */
const PAUSE_MS = 250

/** Retries after every error. @throws the reason of the signal */
export async function stateCaughtUp(raft: Pick<Raft<unknown>, 'readBarrier'>, signal: AbortSignal): Promise<void> {
  await retry(() => raft.readBarrier({ signal }), { firstPauseMs: PAUSE_MS, signal })
}
