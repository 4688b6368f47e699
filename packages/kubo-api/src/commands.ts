/** How the commands of the IPFS proxy are declared, and what they get and return. `read-call.ts` reads a request by its declaration. */

import type { IncomingMessage } from 'node:http'
import type { AccessRole, CidString } from '@quorate/client/api'
import type { LimitRule } from '@quorate/http'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Allowance, ReadGuard } from '@quorate/ipfs/dag'
import type { ClusterPeer, OwnedPin } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import type { Options, Values } from './options.ts'

/** A request before its command has read it. */
export interface RawCall {
  /** The arguments `arg`, in their order. */
  readonly args: readonly string[]
  readonly query: URLSearchParams
  readonly request: IncomingMessage
  /** Aborts when the client disconnects, the peer stops, or `--timeout` has passed. */
  readonly signal: AbortSignal
  /** Counts what the command reads from DAGs. @default no limit */
  readonly allowance?: Allowance
  /** Refuses denied blocks. @default none is */
  readonly guard?: ReadGuard
}

export type CidWriter = (cid: CID | string) => string

export interface ProxyCall<Given = unknown> extends RawCall {
  readonly options: Given
  /** `--offline`: nothing may be fetched from outside of the cluster. */
  readonly isOffline: boolean
  /** Writes a CID of the answer as `--cid-base` asks. */
  readonly cidText: CidWriter
  /** The same for Kubo's commands of a low level, which leave version 0 as it is. */
  readonly blockCidText: CidWriter
}

/** Without a rule, a command refuses the tokens of owners and those for some names. `limited-parts.ts` has what it works with for them. */
export interface Declared<Own extends Options = Options, Given = never> extends LimitRule {
  readonly role: AccessRole
  /** Kubo's names. `?` follows one that may be left out, and `...` the last one if it may be repeated. */
  readonly args?: readonly string[]
  /** Whether the last argument may come as the lines of the body. */
  readonly readsStdin?: boolean
  /** Kubo's name for the files in the body, if they are required. */
  readonly file?: string
  /** All that Kubo has. One with the name of a global option replaces that. */
  readonly options?: Own
  /** Whether `--encoding` has no effect. */
  readonly answersBytes?: boolean
  readonly run: (call: ProxyCall<Given>) => Promise<CommandAnswer> | AsyncIterable<object>
}

/** The access rules of commands that every token with the role may call, whether it is an operator's or an owner's. */
export const FOR_READERS = { role: 'read', ownerRole: 'read' } as const
export const FOR_PINNERS = { role: 'pin', ownerRole: 'pin' } as const

/** Gives `run` the types of its options. */
export const command = <Own extends Options>(declared: Declared<Own, Values<Own>>): Declared => declared

export interface CommandParts {
  readonly peer: ClusterPeer
  readonly connector: IpfsConnector
  /** Only for an owner, whose `peer` shows no pins that are pending or have failed. This finds them too. */
  readonly owned?: (cid: CidString, signal: AbortSignal) => Promise<OwnedPin | undefined>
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

/** By their names in `/api/v0`, such as `pin/add`. */
export type Commands = Readonly<Record<string, Declared>>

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
