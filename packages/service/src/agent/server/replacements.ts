/** Creates the worker that releases replaced pins. Called by `parts.ts`. */

import type { BackgroundWorker, Logger } from '@quorate/base'
import { Replacements } from '../../pins/placement/replacements.ts'
import { concerns } from '../../pins/tracker/decide.ts'
import type { Peer } from '../shared/peer.ts'
import type { ReplicatedState } from './replicated-state.ts'

export function createReplacements(
  { state, consensus, pins, members, raft }: ReplicatedState,
  { api, calls: { pinnedAt } }: Peer,
  logger: Logger
): BackgroundWorker {
  return new Replacements({
    state,
    consensus,
    follow: (listener) => pins.follow(listener),
    isLeader: () => raft.status().role === 'leader',
    async hasCopies(cid, owner, call) {
      const view = owner === undefined ? api : api.ofOwner(owner)
      if ((await view.copiesOf(cid, call)).type !== 'reached') return false
      const pin = await pins.get(cid)
      if (pin?.type !== 'pin') return pin !== undefined
      // A peer that has not seen the change yet reports an earlier direct pin of the same CID as pinned.
      for (const { id } of members.list().filter(({ id, status }) => status === 'alive' && concerns(pin, id)))
        if ((await pinnedAt(id, [pin], call).catch(() => []))[0] === true) return true
      return false
    },
    logger
  })
}
