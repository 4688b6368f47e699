/** What the commands of the IPFS proxy get and return. */

import type { IncomingMessage } from 'node:http'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Allowance } from '@quorate/ipfs/dag'
import type { ClusterPeer } from '../../ports.ts'

export interface ProxyCall {
  /** The arguments `arg`, in their order. */
  readonly args: readonly string[]
  readonly query: URLSearchParams
  readonly request: IncomingMessage
  /** Aborts when the client disconnects or the peer stops. */
  readonly signal: AbortSignal
  /** Counts what the command reads from DAGs. @default no limit */
  readonly allowance?: Allowance
}

export interface CommandParts {
  readonly peer: ClusterPeer
  readonly connector: IpfsConnector
}

/** Bytes, such as the content of a file. */
export interface BytesAnswer {
  readonly bytes: AsyncIterable<Uint8Array>
  /** The number of bytes, if it is known. Without it, `ipfs` draws its progress over the content. */
  readonly length?: number
}

/** One JSON object as text, in parts, because the whole text may not fit into memory. */
export interface JsonAnswer {
  readonly json: AsyncIterable<string>
}

/** One JSON object, a line of JSON for each item, or bytes. */
export type CommandAnswer = Readonly<Record<string, unknown>> | JsonAnswer | AsyncIterable<object> | BytesAnswer

export type Command = (call: ProxyCall) => Promise<CommandAnswer> | AsyncIterable<object>
/** By their names in `/api/v0`, such as `pin/add`. */
export type Commands = Readonly<Record<string, Command>>

const PART_CHARACTERS = 32 * 1024

/** The text of a long JSON object, in parts. @param items - the elements of its list, as JSON, or the properties with their names */
export async function* jsonOfItems(
  before: string,
  items: AsyncIterable<string>,
  after: string
): AsyncGenerator<string> {
  let text = before
  let separator = ''
  for await (const item of items) {
    text += separator + item
    separator = ','
    if (text.length < PART_CHARACTERS) continue
    yield text
    text = ''
  }
  yield `${text}${after}\n`
}
