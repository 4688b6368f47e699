/**
 * Tells the servers which lost members this peer replaces, so that the leader can remove them
 * (`pins/placement/retirement.ts`, decision 0078).
 *
 * An equal name alone proves nothing, because by default all peers on one machine use its host name. A peer therefore
 * replaces only members that have its name and role and that were down when it first joined. If it ever sees such a
 * member running, it permanently stops reporting that it replaces anyone. The list of replaced members is stored in
 * `replaces.json`.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pauseOrThrow } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Informer, Member, Members } from '@quorate/ports'
import * as z from 'zod'
import { readChecked, writeChecked } from '../../../node/data-folder/group-file.ts'
import { measured } from './measured.ts'

/**
 * The metric that lists the replaced members as comma-separated peer IDs. Only a peer that has replaced a member
 * reports it.
 */
export const REPLACES_METRIC = 'replaces'
const FILE = 'replaces.json'
const MAX_PREDECESSORS = 16
const JOIN_INTERVAL_MS = 250

const schema = z.object({ peers: z.array(z.string().max(128)).max(MAX_PREDECESSORS) })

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
  let replaced: readonly PeerIdString[] | undefined
  let saved: readonly PeerIdString[] = []
  let isReported = false

  async function namesakes(signal: AbortSignal | undefined): Promise<readonly Member[]> {
    for (; ; await pauseOrThrow(JOIN_INTERVAL_MS, signal, { ref: false })) {
      const all = members.list()
      const self = all.find((member) => member.id === id)
      // Once this peer has received its own record, it also has the records of all peers that joined before it.
      if (self !== undefined && self.addresses.length > 0) return namesakesOf(self, all)
    }
  }

  return {
    name: REPLACES_METRIC,
    ttlMs,
    async measure({ signal } = {}) {
      const others = await namesakes(signal)
      const ids = others.map((member) => member.id)
      const isShared = others.some((member) => member.status === 'alive' || connected().has(member.id))
      if (replaced === undefined) {
        // A damaged file is treated as missing, so the old member is not removed.
        saved = (await readChecked(join(folder, FILE), schema).catch(() => undefined))?.peers ?? []
        replaced = isFirstJoin() ? ids.slice(0, MAX_PREDECESSORS) : saved
      }
      replaced = isShared ? [] : replaced.filter((peer) => ids.includes(peer))
      if (replaced.join() !== saved.join()) {
        if (replaced.length === 0) await rm(join(folder, FILE), { force: true })
        else await writeChecked(folder, FILE, { peers: replaced })
        saved = replaced
      }
      isReported ||= replaced.length > 0
      return isReported ? [measured(REPLACES_METRIC, replaced.join())] : []
    }
  }
}
