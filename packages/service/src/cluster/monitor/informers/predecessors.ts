/**
 * Tells the servers which lost members this peer replaces, so that the leader can remove them
 * (`pins/placement/retirement.ts`, decision 0078).
 *
 * An equal name alone proves nothing, because by default all peers on one machine use its host name. A peer therefore
 * replaces only members that have its name and role and that were down when it first joined. If it ever sees such a
 * member running, it permanently stops reporting that it replaces anyone. The list of replaced members is stored in
 * `replaces.json`.
 *
 * The file also records that a lost member of this peer's name has been removed. The peer then keeps reporting the
 * metric with an empty value, so that `peers rm NAME` does not mistake it for the lost member (`ctl/src/find-peer.ts`).
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { pauseOrThrow } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Informer, Member, Members } from '@quorate/ports'
import * as z from 'zod'
import { readChecked, writeChecked } from '../../../node/data-folder/group-file.ts'
import { measured } from './measured.ts'

/**
 * The metric that lists the replaced members as comma-separated peer IDs. Only a peer whose name a lost member has
 * or had reports it.
 */
export const REPLACES_METRIC = 'replaces'
const FILE = 'replaces.json'
const MAX_PREDECESSORS = 16
const JOIN_INTERVAL_MS = 250

const schema = z.object({
  peers: z.array(z.string().max(128)).max(MAX_PREDECESSORS),
  /** The name, in lower case, that this peer shared with a lost member until that member was removed. */
  lostName: z.string().optional()
})
type Saved = z.infer<typeof schema>

/**
 * Returns the other members that have the same name and role as `member`. Storing members are left out. As in gossip,
 * names are compared without regard to case.
 */
export function namesakesOf(member: Member, members: readonly Member[]): readonly Member[] {
  if (member.storing !== undefined || member.peername === '') return []
  const name = member.peername.toLowerCase()
  return members.filter(
    ({ id, peername, role, storing }) =>
      id !== member.id && role === member.role && storing === undefined && peername.toLowerCase() === name
  )
}

export interface PredecessorsComponents {
  readonly id: PeerIdString
  readonly folder: string
  readonly members: Pick<Members, 'list'>
  /**
   * Returns the connected peers. A member that has come back may be connected but still be listed as failed, because
   * gossip refuses a node whose name is taken.
   */
  readonly connected: () => ReadonlySet<PeerIdString>
  /**
   * Returns whether this peer has just joined the cluster for the first time. It is called once, as soon as the peer
   * knows the members.
   */
  readonly isFirstJoin: () => boolean
}

export function createPredecessorsInformer(components: PredecessorsComponents, ttlMs: number): Informer {
  const { id, folder, members, connected, isFirstJoin } = components
  let saved: Saved | undefined
  let replaced: readonly PeerIdString[] | undefined
  let lostName: string | undefined
  /** The members of this peer's name, in any role, that were down at the last measurement. */
  let down: readonly PeerIdString[] = []
  let isReported = false

  // Once this peer has received its own record, it also has the records of all peers that joined before it.
  const ownRecord = () => members.list().find((member) => member.id === id && member.addresses.length > 0)
  const isRunning = (member: Member): boolean => member.status === 'alive' || connected().has(member.id)

  async function save(record: Saved): Promise<void> {
    if (isDeepStrictEqual(record, saved)) return
    if (isEmpty(record)) await rm(join(folder, FILE), { force: true })
    else await writeChecked(folder, FILE, record)
    saved = record
  }

  return {
    name: REPLACES_METRIC,
    ttlMs,
    async measure({ signal } = {}) {
      // A damaged file is treated as missing, so the old member is not removed.
      saved ??= (await readChecked(join(folder, FILE), schema).catch(() => undefined)) ?? { peers: [] }
      let self = ownRecord()
      // A restarted replacement must not look like an ordinary peer while it waits for the list of members.
      if (self === undefined && !isEmpty(saved)) return [measured(REPLACES_METRIC, '')]
      for (; self === undefined; self = ownRecord()) await pauseOrThrow(JOIN_INTERVAL_MS, signal, { ref: false })
      const all = members.list()
      const name = self.peername.toLowerCase()
      const others = namesakesOf(self, all)
      const ids = others.map((member) => member.id)
      if (replaced === undefined) {
        replaced = isFirstJoin() ? ids.slice(0, MAX_PREDECESSORS) : saved.peers
        down = saved.peers
        lostName = saved.lostName
      }
      replaced = others.some(isRunning) ? [] : replaced.filter((peer) => ids.includes(peer))
      if (down.some((peer) => !all.some((member) => member.id === peer))) lostName = name
      down = all
        .filter((member) => member.id !== id && member.peername.toLowerCase() === name && !isRunning(member))
        .map((member) => member.id)
      // A full disk must not suppress the metric. The next measurement repeats the write.
      await save({ peers: [...replaced], ...(lostName !== undefined && { lostName }) }).catch(() => undefined)
      // A storing member retires no member, but its name must be protected before the lost member is removed.
      isReported ||= replaced.length > 0 || (self.storing !== undefined && down.length > 0)
      return isReported || lostName === name ? [measured(REPLACES_METRIC, replaced.join())] : []
    }
  }
}

const isEmpty = ({ peers, lostName }: Saved): boolean => peers.length === 0 && lostName === undefined
