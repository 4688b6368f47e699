/**
 * Detects two daemons that run with the same identity, for example after a data folder was copied. Together they could
 * vote twice in an election.
 *
 * Each process generates a random session ID when it starts. A third peer that is connected to both daemons asks for
 * the session ID on every connection with that peer ID (protocol `/quorate/session/1`, a 16-byte response). It then
 * sees two different session IDs.
 *
 * A session ID begins with the start time of the process. This determines which daemon started later and must stop
 * (`cluster/members/duplicate-identities.ts`).
 */

import { randomBytes } from 'node:crypto'
import type { Connection, Stream } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { byteStream } from '@libp2p/utils'
import type { ClusterHost } from './host.ts'

export const SESSION_PROTOCOL = '/quorate/session/1'
const SESSION_BYTES = 16
/** Limits the wait for a connection that is broken but not closed yet. */
const ASK_TIMEOUT_MS = 1_000

export interface DuplicateIdentity {
  readonly session: string
  readonly address: string
}

/** Returns 8 bytes of start time and 8 random bytes in hex, so that session IDs sort by age. */
export function newSession(startedAtMs: number): string {
  const bytes = randomBytes(SESSION_BYTES)
  bytes.writeBigUInt64BE(BigInt(Math.round(startedAtMs)))
  return bytes.toString('hex')
}

export class Sessions {
  readonly session: string
  readonly #libp2p: ClusterHost

  constructor(libp2p: ClusterHost, session: string) {
    this.#libp2p = libp2p
    this.session = session
  }

  async start(): Promise<void> {
    await this.#libp2p.handle(
      SESSION_PROTOCOL,
      (stream: Stream) => {
        stream.send(Buffer.from(this.session, 'hex'))
        stream.close().catch((error: Error) => stream.abort(error))
      },
      { maxInboundStreams: 8 }
    )
  }

  async stop(): Promise<void> {
    await this.#libp2p.unhandle(SESSION_PROTOCOL)
  }

  /**
   * Returns the sessions of other processes that have the identity of `peer`.
   *
   * @param session - the session of the process that asks, which is left out of the result
   */
  async duplicatesOf(peer: string, session: string): Promise<readonly DuplicateIdentity[]> {
    const answers = await Promise.all(
      this.#libp2p.getConnections(peerIdFromString(peer)).map((connection) => ask(connection))
    )
    const seen = new Map<string, DuplicateIdentity>()
    for (const duplicate of answers)
      if (duplicate !== undefined && duplicate.session !== session) seen.set(duplicate.session, duplicate)
    return [...seen.values()]
  }
}

async function ask(connection: Connection): Promise<DuplicateIdentity | undefined> {
  const signal = AbortSignal.timeout(ASK_TIMEOUT_MS)
  try {
    const stream = await connection.newStream(SESSION_PROTOCOL, { signal, maxOutboundStreams: 8 })
    try {
      const bytes = await byteStream(stream).read({ bytes: SESSION_BYTES, signal })
      return { session: Buffer.from(bytes.subarray()).toString('hex'), address: connection.remoteAddr.toString() }
    } finally {
      stream.close({ signal }).catch((error: Error) => stream.abort(error))
    }
  } catch {
    // The other side does not support the protocol, or the connection is closing. Neither case indicates a duplicate.
    return undefined
  }
}
