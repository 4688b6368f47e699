/**
 * Admits peers to an invitation-only cluster. It also makes a cluster invitation-only when the first storing member is
 * admitted. It runs on each server, and is created by `agent/server/replicated-state.ts`.
 */

import { type AbortOptions, errorMessage, type Logger, retry } from '@quorate/base'
import { BadRequestError, type PeerIdString } from '@quorate/client/api'
import type { AdmissionRequest, Members } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { INVITE_ONLY_ID, type OpResult } from '../../state/log/ops.ts'
import type { PeerRecords } from '../../state/pinset-state.ts'
import type { RightsSource, Trust } from '../access/trust.ts'
import type { RaftConsensus } from '../consensus/raft-consensus.ts'
import { nameOfPeer } from '../peer-names.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'

const ASK_TIMEOUT_MS = 5_000
const RECORD_PAUSE_MS = 1_000

export const isInviteOnlyIn = (records: PeerRecords): boolean => records.get(INVITE_ONLY_ID) !== undefined

/** Returns the rights of peers as a server derives them from its replicated state. */
export function rightsInState(
  records: PeerRecords,
  isServer: (peer: PeerIdString) => boolean,
  servers: () => readonly PeerIdString[]
): RightsSource {
  return {
    isInviteOnly: () => isInviteOnlyIn(records),
    rightsOf(peer) {
      const record = records.get(peer)
      if (record?.storing !== undefined) return record.storing
      // A record alone gives no rights, because the record of a removed server may still exist.
      return isServer(peer) || record?.session !== undefined || record?.admitted === true ? 'full' : undefined
    },
    invitedMembers() {
      if (!isInviteOnlyIn(records)) return undefined
      const clients = records.list().filter(({ session, storing }) => session !== undefined && storing === undefined)
      return [...servers(), ...clients.map(({ peerId }) => peerId)]
    }
  }
}

export interface AdmissionsComponents {
  readonly id: PeerIdString
  readonly raft: Pick<Raft<OpResult>, 'readBarrier'>
  readonly consensus: Pick<RaftConsensus, 'commit' | 'peers' | 'withLeader'>
  readonly records: PeerRecords
  readonly members: Members
  readonly trust: Pick<Trust, 'isInviteOnly'>
  readonly rpc: Pick<PeerRpc, 'call'>
  /**
   * Explains why the secret of this cluster also gives rights in other datacenters. Returns undefined if it does not.
   */
  readonly sharedSecret: () => string | undefined
  readonly logger: Logger
}

export class Admissions {
  readonly #parts: AdmissionsComponents

  constructor(components: AdmissionsComponents) {
    this.#parts = components
  }

  /** Admits a peer, as described for `Servers.admit`. */
  async admit({ peer, storing }: AdmissionRequest, options: AbortOptions = {}): Promise<void> {
    const { raft, consensus, trust, sharedSecret, logger } = this.#parts
    await consensus.withLeader('admit a peer', options, (_leader, signal) => raft.readBarrier({ signal }))
    if (storing === undefined && !trust.isInviteOnly())
      throw new BadRequestError(
        'this cluster needs no admission by ID: the secret and cluster.trusted_peers admit peers'
      )
    if (peer !== undefined && consensus.peers().includes(peer)) {
      if (storing === undefined) return
      throw new BadRequestError(
        `${nameOfPeer(peer)} is a server. To give it another role, remove it first: quorate-ctl peers rm`
      )
    }
    const shared = storing === undefined ? undefined : sharedSecret()
    if (shared !== undefined) throw new BadRequestError(`a member that only stores gets cluster.secret, and ${shared}`)
    if (!trust.isInviteOnly()) await this.#requireMembers(options)
    // The peer is admitted first, because that may be refused, whereas making the cluster invitation-only cannot be
    // undone.
    if (peer !== undefined) await this.#commit(peer, storing, options)
    await this.#recordInviteOnly(options)
    if (peer !== undefined) logger.info({ peer, rights: storing ?? 'full' }, 'admitted a peer')
  }

  /**
   * Records in the log that the cluster is invitation-only, as this server's configuration demands. It retries until
   * the command is committed.
   *
   * @returns a function that stops the retries
   */
  recordSetting(): () => void {
    const stopping = new AbortController()
    const { signal } = stopping
    retry(() => this.#recordInviteOnly({ signal }), { firstPauseMs: RECORD_PAUSE_MS, signal }).catch(() => undefined)
    return () => stopping.abort()
  }

  async #recordInviteOnly(options: AbortOptions): Promise<void> {
    if (isInviteOnlyIn(this.#parts.records)) return
    await this.#commit(INVITE_ONLY_ID, undefined, options)
    this.#parts.logger.info('this cluster admits by invitation only from now on')
  }

  async #commit(peerId: string, storing: AdmissionRequest['storing'], options: AbortOptions): Promise<void> {
    const record = { peerId, peername: '', addresses: [], ...(storing && { storing }) }
    const { result } = await this.#parts.consensus.commit({ kind: 'peer-admit', record }, options)
    if (!result.ok && result.code !== 'RESULT_GONE') throw new BadRequestError(result.message)
  }

  /**
   * Checks that every server responds before the cluster becomes invitation-only. A server that misses the change
   * would trust every peer with the secret.
   */
  async #requireMembers(options: AbortOptions): Promise<void> {
    const { id: self, members, rpc } = this.#parts
    const asked = members
      .list()
      .filter(({ id, role }) => id !== self && role === 'server')
      .map(async ({ id }) => {
        try {
          await rpc.call(id, rpcMethods.cluster.membership, null, {
            ...options,
            timeoutMs: ASK_TIMEOUT_MS
          })
          return []
        } catch (error) {
          return [`${nameOfPeer(id)} does not answer (${errorMessage(error)})`]
        }
      })
    const blockers = (await Promise.all(asked)).flat()
    options.signal?.throwIfAborted()
    if (blockers.length > 0)
      throw new BadRequestError(
        `the cluster cannot have members that only store yet: ${blockers.slice(0, 10).join('; ')}`
      )
  }
}
