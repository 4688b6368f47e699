/**
 * Fetches the blocks of pins from strangers: IPFS nodes that have connected to a private node without being known to it, as that of
 * `ipfs pin remote` does. Called by `exchange.ts` for blocks that the sources did not send. Strangers get no answer to their own requests.
 *
 * A request reveals a CID, so it goes only to the origins of the pin. If the pin names none, all strangers are asked for a block that no
 * source has. The first one that sends it is the origin from then on. `@helia/bitswap` cannot do this, because it sends each request to all nodes.
 *
 * @see docs/decisions/0043-strangers-only-supply.md
 */

import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import type { Connection, Stream } from '@libp2p/interface'
import { asError } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { blockKey } from '../../dag/cids.ts'
import { BITSWAP_PROTOCOL, decodeBlocks, encodeWants } from './bitswap-frames.ts'
import { BitswapReader, type Interest } from './bitswap-reader.ts'

/** How often missing blocks look for strangers that have connected. */
const LOOK_MS = 250
/** When a request is repeated. The first time is longer than the time for which a node refuses to send the same block twice. */
const FIRST_REPEAT_MS = 6000
const LONGEST_REPEAT_MS = 60_000
/** The pause before the sources are asked again whether they all lack a block. */
const ABSENCE_PAUSE_MS = 1000
const SEND_TIMEOUT_MS = 10_000
/** Further requests to a node that reads slowly wait for their repetition. */
const MAX_UNSENT = 1024

/** The strangers that may be asked for the blocks of one pin. */
export interface Supply {
  /** Their IDs. `Suppliers` adds the one that it finds. */
  readonly origins: Set<string>
  /** Whether an origin may be searched among all strangers. */
  readonly maySearch: boolean
}

export interface SuppliersComponents {
  /** The connections of all strangers. */
  readonly strangers: () => readonly Connection[]
  /** True for the nodes that `exchange.ts` asks itself. Remote nodes that are not readers send their blocks to this class. */
  readonly isSource: (peer: string) => boolean
  /** Whether every source has answered that it lacks the block. */
  readonly isNowhere: (cid: CID) => Promise<boolean>
  /** The bytes match the CID. The block may not be wanted. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
}

interface Want {
  readonly supply: Supply
  /** The nodes that were asked. */
  readonly asked: Set<string>
}

/** A connected stranger. */
type Stranger = readonly [id: string, connection: Connection]

export class Suppliers {
  readonly #components: SuppliersComponents
  readonly #reader: BitswapReader
  /** By block key. Several pins may want one block. */
  readonly #wants = new Map<string, Set<Want>>()
  /** The wants that each node was asked for. Nodes without any have no entry. */
  readonly #askedOf = new Map<string, Set<Want>>()
  /** Has an entry while requests are being sent on a connection. */
  readonly #unsent = new Map<Connection, CID[]>()
  /** All missing blocks share it. */
  #nextLook: Promise<readonly Stranger[]> | undefined

  constructor(components: SuppliersComponents) {
    this.#components = components
    this.#reader = new BitswapReader({ interestIn: (peer) => this.#interestIn(peer) })
  }

  /** Takes the blocks from a bitswap stream, and ignores its requests. */
  accept(stream: Stream, peer: string): void {
    this.#reader.read(stream, peer, (message) => this.#onMessage(peer, message))
  }

  /** Requests a block until the signal aborts. Never rejects. */
  async ask(cid: CID, supply: Supply, signal: AbortSignal): Promise<void> {
    const key = blockKey(cid)
    const want: Want = { supply, asked: new Set() }
    addTo(this.#wants, key, want)
    let sent = new WeakSet<Connection>()
    let repeatMs = FIRST_REPEAT_MS
    let repeatAtMs = performance.now() + repeatMs
    let searchAtMs = 0
    for (let strangers = this.#strangers(); !signal.aborted; strangers = await this.#look()) {
      const nowMs = performance.now()
      if (nowMs >= repeatAtMs) {
        sent = new WeakSet()
        repeatMs = Math.min(2 * repeatMs, LONGEST_REPEAT_MS)
        repeatAtMs = nowMs + repeatMs
        this.#forgetAsked(want, new Set(strangers.map(([id]) => id)))
      }
      const isSearch = supply.maySearch && supply.origins.size === 0
      const due = strangers.filter(([id, connection]) => !sent.has(connection) && (isSearch || supply.origins.has(id)))
      if (due.length === 0 || (isSearch && nowMs < searchAtMs)) continue
      if (isSearch && !(await this.#components.isNowhere(cid))) {
        searchAtMs = nowMs + ABSENCE_PAUSE_MS
        continue
      }
      for (const [id, connection] of signal.aborted ? [] : due) {
        sent.add(connection)
        want.asked.add(id)
        addTo(this.#askedOf, id, want)
        this.#send(connection, cid)
      }
    }
    this.#forgetAsked(want, new Set())
    removeFrom(this.#wants, key, want)
  }

  /** @param except - the nodes that may still answer */
  #forgetAsked(want: Want, except: ReadonlySet<string>): void {
    for (const id of want.asked.difference(except)) {
      want.asked.delete(id)
      removeFrom(this.#askedOf, id, want)
    }
  }

  #strangers(): readonly Stranger[] {
    return this.#components.strangers().map((connection) => [connection.remotePeer.toString(), connection])
  }

  #look(): Promise<readonly Stranger[]> {
    this.#nextLook ??= delay(LOOK_MS).then(() => {
      this.#nextLook = undefined
      return this.#strangers()
    })
    return this.#nextLook
  }

  #send(connection: Connection, cid: CID): void {
    const unsent = this.#unsent.get(connection)
    if (unsent === undefined) void this.#sendAll(connection, [cid])
    else if (unsent.length < MAX_UNSENT) unsent.push(cid)
  }

  /** Requests of one turn of the event loop share a message. Never rejects. */
  async #sendAll(connection: Connection, unsent: CID[]): Promise<void> {
    this.#unsent.set(connection, unsent)
    await nextTurn()
    while (unsent.length > 0) {
      const signal = AbortSignal.timeout(SEND_TIMEOUT_MS)
      let stream: Stream | undefined
      try {
        stream = await connection.newStream(BITSWAP_PROTOCOL, { signal })
        await stream.closeRead({ signal })
        stream.send(encodeWants(unsent.splice(0)))
        await stream.close({ signal })
      } catch (error) {
        stream?.abort(asError(error))
        break
      }
    }
    this.#unsent.delete(connection)
  }

  #interestIn(peer: string): Interest {
    if (this.#components.isSource(peer)) return 'needed'
    const wants = this.#askedOf.get(peer)
    if (wants === undefined) return 'none'
    return wants.values().some(({ supply }) => supply.origins.has(peer)) ? 'needed' : 'asked'
  }

  #onMessage(peer: string, message: Uint8Array): void {
    for (const { cid, bytes } of decodeBlocks(message)) {
      for (const { supply, asked } of this.#wants.get(blockKey(cid)) ?? []) {
        if (asked.has(peer)) supply.origins.add(peer)
      }
      this.#components.onBlock(cid, bytes)
    }
  }
}

function addTo(map: Map<string, Set<Want>>, key: string, want: Want): void {
  map.set(key, (map.get(key) ?? new Set<Want>()).add(want))
}

function removeFrom(map: Map<string, Set<Want>>, key: string, want: Want): void {
  const wants = map.get(key)
  if (wants?.delete(want) === true && wants.size === 0) map.delete(key)
}
