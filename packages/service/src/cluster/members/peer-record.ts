/**
 * Distributes the addresses of the servers. Each server updates its own record in the replicated state when its
 * addresses change. It also copies the records of all servers into the address book, which writes them to the
 * `peerstore` file.
 */

import { errorMessage, type Logger, nextBeat, Tasks } from '@quorate/base'
import type { MultiaddrString } from '@quorate/client/api'
import type { Member } from '@quorate/ports'
import type { PeerRecords } from '../../state/pinset-state.ts'
import type { RaftConsensus } from '../consensus/raft-consensus.ts'
import type { AddressBook } from '../network/address-book.ts'
import type { ClusterHost } from '../network/host.ts'

const CHECK_INTERVAL_MS = 1_000
/** Pause before a refused record is proposed again. */
const REFUSED_PAUSE_MS = 60_000

export interface PeerRecordComponents {
  readonly libp2p: ClusterHost

  readonly consensus: RaftConsensus
  readonly state: { readonly peerRecords: PeerRecords }
  readonly addressBook: AddressBook
  readonly logger: Logger
}

export type PeerRecordInit = Pick<Member, 'id' | 'peername'>

export class PeerRecordPublisher {
  readonly #parts: PeerRecordComponents
  readonly #init: PeerRecordInit
  readonly #tasks = new Tasks()
  #notBeforeMs = 0

  constructor(components: PeerRecordComponents, init: PeerRecordInit) {
    this.#parts = components
    this.#init = init
  }

  start(): void {
    const report = (error: unknown): void =>
      this.#parts.logger.debug({ error: errorMessage(error) }, 'cannot publish the addresses of this peer yet')
    this.#tasks.run(async (signal) => {
      do await this.#sync().catch(report)
      while (await nextBeat(CHECK_INTERVAL_MS, signal))
    })
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  async #sync(): Promise<void> {
    const { state, addressBook, consensus, libp2p } = this.#parts
    const records = state.peerRecords.list()
    const members = new Set(consensus.peers())
    await addressBook.setMembers(
      records.filter(({ peerId }) => members.has(peerId)).map(({ peerId, addresses }) => ({ id: peerId, addresses }))
    )
    const { id, peername } = this.#init
    // Only a member can commit its record, and only while there is a leader.
    if (!consensus.peers().includes(id) || consensus.leader() === undefined) return
    const addresses: MultiaddrString[] = libp2p.getMultiaddrs().map(String)
    const stored = records.find((record) => record.peerId === id)
    if (
      addresses.length === 0 ||
      (stored?.peername === peername &&
        stored.admitted !== true &&
        stored.addresses.toSorted().join() === addresses.toSorted().join())
    )
      return
    if (performance.now() < this.#notBeforeMs) return
    const { result } = await consensus.commit(
      { kind: 'peer-record', record: { peerId: id, peername, addresses } },
      { signal: AbortSignal.any([this.#tasks.signal, AbortSignal.timeout(10_000)]) }
    )
    if (result.ok) return
    this.#notBeforeMs = performance.now() + REFUSED_PAUSE_MS
    this.#parts.logger.warn(
      { code: result.code },
      `the cluster refused the address record of this peer: ${result.message}`
    )
  }
}
