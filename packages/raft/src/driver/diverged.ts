/**
 * Removes a state that differs from the state of a majority (`../core/digests.ts`), with every snapshot made of it. The
 * next start then builds the state again from the log, or from a peer's snapshot if the log begins later
 * (`healing.ts`). The log stays, because it is correct and other nodes may count on it. Called by `ending.ts`.
 */

import type { SnapshotStore, StateMachine } from '../ports.ts'

export interface DivergedInit {
  readonly stateMachine: Pick<StateMachine<unknown>, 'discard'>
  readonly snapshots: Pick<SnapshotStore, 'latest' | 'discard'>
  /** Resolves when nothing works on the state or on snapshots any more. */
  readonly idle: () => Promise<unknown>
}

/**
 * Discards the snapshots first. If the process stops after that, the next start still has the wrong state, and the
 * group reports it again. In the other order, the next start would restore the wrong state from a snapshot.
 *
 * @throws {Error} when an adapter cannot discard its data, or fails. An operator must then do it.
 */
export async function discardState({ stateMachine, snapshots, idle }: DivergedInit): Promise<void> {
  await idle()
  if (stateMachine.discard === undefined) throw new Error('this state machine cannot discard its state')
  for (let found = await snapshots.latest(); found !== undefined; found = await snapshots.latest()) {
    if (snapshots.discard === undefined) throw new Error('this snapshot store cannot discard a snapshot')
    await snapshots.discard(found)
  }
  await stateMachine.discard()
}
