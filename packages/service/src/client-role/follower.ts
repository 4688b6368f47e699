/**
 * Keeps a client up to date by reading the stream from its server (`follow-stream.ts`). The stream delivers the
 * members, the tokens, the state of features, and the changes of the pins that the client holds.
 *
 * After an interruption, the stream resumes after the last log index received, at the same server or another one. A
 * server that stops sending rows is treated as failed.
 */

import { backoffMs, errorCode, errorMessage, type Logger, pause, Tasks } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { PinsetListener } from '@quorate/ports'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { ChangeFeed } from '../state/pins/change-feed.ts'
import { decodePin } from '../state/pins/pin-codec.ts'
import type { FollowedMember } from './client-members.ts'
import type { FollowRow } from './follow-stream.ts'
import type { TokenNews } from './followed-tokens.ts'
import type { Seen } from './server-calls.ts'
import type { ServerLink } from './server-link.ts'

/** The stream counts as failed after this long without a row. A healthy server sends a row every second. */
const SILENCE_MS = 6_000
const PAUSE_FIRST_MS = 50
const PAUSE_LONGEST_MS = 2_000
const WARN_AFTER_FAILURES = 6

/** Reads the state of one feature from the stream. Its counterpart on the server is a `Feed`. */
export interface FeedReceiver {
  /** Called for every row. */
  receive(row: FollowRow): void
  /** Whether the feature's state has arrived completely. The client does not become ready while this returns false. */
  isReceived?(): boolean
}

export interface FollowerComponents {
  readonly rpc: PeerRpc
  readonly link: ServerLink
  readonly seen: Seen
  readonly changes: Pick<ChangeFeed, 'publish'>
  readonly logger: Logger
  readonly onMembers: (members: readonly FollowedMember[]) => void
  /** Called after `onMembers` if the cluster is invitation-only. */
  readonly onInviteOnly: () => void
  /** Called when the server sends the founding ID of the cluster. It must not reject. */
  readonly onFoundingId?: (id: string) => Promise<void>
  readonly onTokens: (news: TokenNews) => void
  readonly receivers: () => readonly FeedReceiver[]
  /**
   * Called when a server does not recognize this peer as a client. Either the peer was removed, or that server has not
   * learned of its join yet.
   */
  readonly onRefused: (server: PeerIdString, signal: AbortSignal) => Promise<void>
}

export class Follower {
  readonly #parts: FollowerComponents
  readonly #tasks = new Tasks()
  readonly #first = Promise.withResolvers<void>()
  /** The log index up to which all changes have been received. Undefined if no row has arrived yet. */
  #after: number | undefined

  constructor(components: FollowerComponents) {
    this.#parts = components
  }

  start(): void {
    this.#tasks.run((signal) => this.#run(signal))
  }

  async stop(): Promise<void> {
    await this.#tasks.stop()
  }

  /** Resolves when the first row has arrived and every receiver has its complete state. */
  connected(): Promise<void> {
    return this.#first.promise
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { link, logger } = this.#parts
    let failures = 0
    do {
      const server = link.server()
      if (server === undefined) continue
      try {
        await this.#follow(server, AbortSignal.any([signal, link.inUse]), () => {
          failures = 0
          link.answered(server)
        })
      } catch (error) {
        if (signal.aborted) return
        if (++failures === WARN_AFTER_FAILURES)
          logger.warn(
            { server, reason: errorMessage(error) },
            'this client has no connection to a server, will keep trying'
          )
        link.leave(server, error)
      }
    } while (await pause(backoffMs(PAUSE_FIRST_MS, PAUSE_LONGEST_MS, failures), signal))
  }

  async #follow(server: PeerIdString, signal: AbortSignal, onAnswer: () => void): Promise<void> {
    const { rpc, link, seen, changes, onMembers, onTokens, onRefused, logger } = this.#parts
    const request = {
      // For 0.26.0: it refuses a client without this flag.
      takesTokenChanges: true,
      ...(this.#after !== undefined && { after: this.#after })
    }
    const receivers = this.#parts.receivers()
    let isFirst = true
    try {
      const { rows, first } = await link.askChecked(server, signal, async (_server, signal) => {
        const stream = rpc.stream(server, rpcMethods.cluster.follow, request, { signal, timeoutMs: SILENCE_MS })
        const rows = stream[Symbol.asyncIterator]()
        return { rows, first: await rows.next() }
      })
      await using _rows = { [Symbol.asyncDispose]: async () => void (await rows.return?.()) }
      for (let item = first; item.done !== true; item = await rows.next()) {
        const row = item.value
        if (isFirst) logger.info({ server }, 'connected to a server')
        for (const receiver of receivers) receiver.receive(row)
        isFirst = false
        onAnswer()
        if (row.foundingId !== undefined) await this.#parts.onFoundingId?.(row.foundingId)
        // Record the index before publishing the changes, so that the tracker's next read from a server includes them.
        seen.through(row.index)
        if (row.members !== undefined) onMembers(row.members)
        if (row.inviteOnly === true) this.#parts.onInviteOnly()
        if (row.tokenChanges !== undefined) onTokens(row)
        for (const change of row.changes) publishChange((...made) => changes.publish(...made), change, row.index)
        seen.pinCount = row.pinCount
        seen.leader = row.leader
        this.#after = row.index
        seen.followedIndex = row.index
        if (receivers.every((receiver) => receiver.isReceived?.() !== false)) this.#first.resolve()
      }
    } catch (error) {
      if (errorCode(error) === 'forbidden') await onRefused(server, signal)
      throw error
    }
  }
}

/**
 * Decodes a change that a server has sent, and passes it to `listener`.
 *
 * @param index - the log index of the row that contains the change
 */
export function publishChange(listener: PinsetListener, change: FollowRow['changes'][number], index: number): void {
  if (change.type === 'restored') {
    listener({ type: 'restored' }, index)
    return
  }
  const { pin } = decodePin(change.pin)
  const common = { pin, ...(change.hidden && { hidden: change.hidden }) }
  listener(change.type === 'pin' ? { type: 'pin', ...common } : { type: 'unpin', cid: pin.cid, ...common }, index)
}
