/**
 * The transport of one simulated process. Messages are the bytes of the real codec in real frames, and arrive in
 * pieces. What cannot be decoded is dropped, as in `libp2p-transport.ts`. Calls of the bulk protocol may be lost in
 * either direction. Created by `full-node.ts`; `Switchboard` knows which process runs where, and which links are cut.
 */

import { FRAME_HEADER_BYTES, FrameParser } from '@quorate/wire'
import type { Message } from '../../../../raft/src/core/messages.ts'
import type { NodeId } from '../../../../raft/src/core/types.ts'
import { SnapshotTransferError } from '../../../../raft/src/errors.ts'
import type { KnownMembers, MessageLimits, Transport, TransportHandler } from '../../../../raft/src/ports.ts'
import { checksum } from '../../../../raft/src/storage/checksum.ts'
import { type KnownPeers, peersOf } from '../../../../raft/src/transport/admission.ts'
import { answerBulkCalls, type BulkAnswerer, BulkCaller } from '../../../../raft/src/transport/bulk-calls.ts'
import { decodeMessage, encodeMessage, largestMessageBytes } from '../../../../raft/src/transport/codec.ts'
import type { Network } from '../../network.ts'
import type { Prng } from '../../prng.ts'
import type { Admissions } from '../admissions.ts'
import type { NodeProfile } from '../swarm.ts'
import type { SimulatedProcess } from './process.ts'

/** The time limit of a call of the bulk protocol. */
const CALL_TIMEOUT_US = 2_000_000

/** A message on a link. */
export interface Packet {
  readonly to: NodeId
  readonly from: NodeId
  readonly bytes: Uint8Array
  /** Shown in the history. The receiver gets only the bytes. */
  readonly message: Message
}

/** A process that others can reach. */
export interface Station {
  readonly slot: number
  readonly process: SimulatedProcess
  readonly handler: TransportHandler
  readonly calls: ReadonlyMap<string, BulkAnswerer>
  /** Whether the node accepts messages and calls from `from`. */
  readonly listens: (from: NodeId) => boolean
}

/** Knows which process runs under which name, and which links are cut. */
export class Switchboard {
  readonly network: Network<Packet>
  readonly slotOf = new Map<NodeId, number>()
  readonly stations = new Map<NodeId, Station>()
  readonly admissions: Admissions

  constructor(network: Network<Packet>, admissions: Admissions) {
    this.network = network
    this.admissions = admissions
  }
}

export interface SimulatedTransportInit {
  readonly id: NodeId
  readonly slot: number
  readonly process: SimulatedProcess
  readonly board: Switchboard
  readonly prng: Prng
  readonly profile: () => NodeProfile
  /** The largest message that the transport carries. */
  readonly maxMessageBytes: number
  /** Planted bug: does not check that the transport can carry the largest message of the node. */
  readonly limitUnchecked: boolean
  readonly onSend: (to: NodeId, message: Message) => void
}

export class SimulatedTransport extends BulkCaller implements Transport {
  readonly #init: SimulatedTransportInit
  #known: KnownPeers = { index: 0, peers: new Set() }

  constructor(init: SimulatedTransportInit) {
    super()
    this.#init = init
  }

  async start(handler: TransportHandler, limits: MessageLimits): Promise<void> {
    const { id, slot, process, board, maxMessageBytes, limitUnchecked } = this.#init
    const largest = largestMessageBytes(limits)
    if (largest > maxMessageBytes && !limitUnchecked) {
      throw new RangeError(`Messages have up to ${largest} bytes, and ${maxMessageBytes} are carried`)
    }
    const calls = new Map<string, BulkAnswerer>()
    answerBulkCalls(
      (method, answer) => calls.set(method, answer),
      handler,
      (peer) => peer
    )
    board.stations.set(id, { slot, process, handler, calls, listens: (from) => this.#listens(from) })
  }

  setPeers(peers: readonly NodeId[], known?: KnownMembers): void {
    this.#known = peersOf(known ?? { index: 0, members: peers })
  }

  #listens(from: NodeId): boolean {
    const { id, board } = this.#init
    return board.admissions.listens(id, this.#known, from)
  }

  send(to: NodeId, message: Message): void {
    const { id, slot, board, process, onSend, maxMessageBytes } = this.#init
    const target = board.slotOf.get(to)
    if (!process.alive || target === undefined || target === slot) return
    onSend(to, message)
    const parts = encodeMessage(message)
    const bytes = Buffer.concat(parts)
    if (bytes.length > maxMessageBytes) return
    board.network.send(slot, target, { to, from: id, bytes, message })
  }

  async stop(): Promise<void> {
    const { id, process, board } = this.#init
    if (board.stations.get(id)?.process === process) board.stations.delete(id)
  }

  /**
   * Makes a call, which may be answered, refused or lost. It ends with the answer, the time limit, or the signal of the
   * caller, whichever comes first.
   */
  protected call(to: NodeId, method: string, request: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    const { id, process, board } = this.#init
    return new Promise((resolve, reject) => {
      const aborted = (): void => end(() => reject(signal.reason))
      const cancelTimeout = process.after(CALL_TIMEOUT_US, () =>
        end(() => reject(new SnapshotTransferError(`${to} does not answer`)))
      )
      const end = (settle: () => void): void => {
        cancelTimeout()
        signal.removeEventListener('abort', aborted)
        settle()
      }
      if (signal.aborted) {
        aborted()
        return
      }
      signal.addEventListener('abort', aborted, { once: true })
      this.#afterHop(to, false, process, () => {
        const station = board.stations.get(to)
        station?.process.happens(() => {
          const serve = station.listens(id) ? station.calls.get(method) : undefined
          const answering =
            serve?.(request, { peer: id }) ?? Promise.reject(new SnapshotTransferError(`${to} knows no ${method}`))
          answering.then(
            (answer) =>
              this.#afterHop(to, true, station.process, () =>
                process.happens(() => end(() => resolve(Uint8Array.from(answer))))
              ),
            (error: unknown) =>
              this.#afterHop(to, true, station.process, () => process.happens(() => end(() => reject(error))))
          )
        })
      })
    })
  }

  /** Carries a request or an answer, unless the link is cut. */
  #afterHop(peer: NodeId, back: boolean, sender: SimulatedProcess, arrive: () => void): void {
    const { slot, board, prng, profile } = this.#init
    const other = board.slotOf.get(peer)
    const { meanTransferUs, transferFailure } = profile()
    if (other === undefined || !sender.alive || prng.chance(transferFailure)) return
    sender.after(1 + prng.exponential(meanTransferUs / 8), () => {
      const blocked = back ? board.network.isBlocked(other, slot) : board.network.isBlocked(slot, other)
      if (!blocked) arrive()
    })
  }
}

/** Decodes the bytes of a packet: frames in pieces, then the codec. @returns undefined if the packet is dropped */
export function unpack(packet: Packet, maxMessageBytes: number, prng: Prng): Message | undefined {
  const { bytes } = packet
  const stream = Buffer.alloc(FRAME_HEADER_BYTES + bytes.length)
  stream.writeUInt32LE(bytes.length)
  stream.set(bytes, FRAME_HEADER_BYTES)
  let message: Message | undefined
  const parser = new FrameParser(maxMessageBytes, (frame) => {
    const decoded = decodeMessage(frame, checksum)
    if (typeof decoded !== 'string') message = decoded
  })
  const cut = prng.below(stream.length)
  parser.push(stream.subarray(0, cut))
  parser.push(stream.subarray(cut))
  return message
}
