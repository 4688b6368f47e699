/**
 * Defines how a command of the IPFS proxy is declared, what it receives and what it returns. `read-call.ts` parses a
 * request according to the command's declaration.
 */

import type { IncomingMessage } from 'node:http'
import type { Logger } from '@quorate/base'
import type { AccessRole, CidString } from '@quorate/client/api'
import type { LimitRule } from '@quorate/http'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Allowance, ReadGuard } from '@quorate/ipfs/dag'
import type { ClusterPeer, OwnedPin, Pins } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import type { Options, Values } from './options.ts'

/** A request whose arguments and options have not yet been checked against the command's declaration. */
export interface RawCall {
  /** The values of the `arg` query parameters, in order. */
  readonly args: readonly string[]
  readonly query: URLSearchParams
  readonly request: IncomingMessage
  /** Aborts when the caller disconnects, the peer stops, or `--timeout` expires. */
  readonly signal: AbortSignal
  /** Charges the memory and work of reading DAGs to the read budget. @default no limit */
  readonly allowance?: Allowance
  /** Refuses to read denied blocks. If it is omitted, nothing is denied. */
  readonly guard?: ReadGuard
  /** The owner whose token the request has, if any. */
  readonly owner?: string | undefined
}

/** The version of a tree that a command reads. */
export interface TreeRead {
  /** Whether the tree has another root by now. */
  readonly isReplaced: (signal: AbortSignal) => Promise<boolean>
}

export type CidWriter = (cid: CID | string) => string

/** A parsed request, as the `run` function of a command receives it. */
export interface ProxyCall<Given = unknown> extends RawCall {
  readonly options: Given
  /** Whether `--offline` was given. If so, nothing may be fetched from outside the cluster. */
  readonly isOffline: boolean
  /**
   * Formats a CID for the response, in the base that `--cid-base` requests. As in Kubo, it does not apply to a link of
   * the form `{"/": …}`, which the `ipfs` program converts by itself.
   */
  readonly cidText: CidWriter
  /** Set once the command has looked up a path in the tree. Only members can then have the blocks that it reads. */
  readsTree?: TreeRead | undefined
}

/**
 * The declaration of a command. Unless it sets `ownerRole` or `forNames`, the command refuses the tokens of owners and
 * tokens that are restricted to certain IPNS names. `limited-parts.ts` provides the restricted components that a
 * command gets for such tokens.
 */
export interface Declared<Own extends Options = Options, Given = never> extends LimitRule {
  readonly role: AccessRole
  /**
   * The names of the arguments, as in Kubo. The suffix `?` marks an optional argument, and the suffix `...` marks a
   * last argument that can be repeated.
   */
  readonly args?: readonly string[]
  /**
   * Whether values of the last argument may also be sent in the request body, one per line. This is how `ipfs` passes
   * its standard input.
   */
  readonly readsStdin?: boolean
  /** Kubo's name for the file argument. If it is set, the request must have a multipart body. */
  readonly file?: string
  /**
   * Every option that Kubo has for this command. An option with the same name as a global option overrides the global
   * one.
   */
  readonly options?: Own
  /** Matches the names of further parameters that the command reads, which IPFS Cluster or Quorate have added. */
  readonly clusterOptions?: RegExp
  /** Whether the command returns raw bytes instead of JSON. `--encoding` is then ignored. */
  readonly answersBytes?: boolean
  readonly run: (call: ProxyCall<Given>) => Promise<CommandAnswer> | AsyncIterable<object | string>
}

/**
 * Access rules to spread into a declaration. They allow the command to any token with the given role, whether it
 * belongs to an operator or an owner.
 */
export const FOR_READERS = { role: 'read', ownerRole: 'read' } as const
export const FOR_PINNERS = { role: 'pin', ownerRole: 'pin' } as const

/** Declares a command. This function exists only so that TypeScript infers the option types for `run`. */
export const command = <Own extends Options>(declared: Declared<Own, Values<Own>>): Declared => declared

export interface CommandParts {
  readonly peer: ClusterPeer
  readonly connector: IpfsConnector
  readonly logger?: Logger
  /** Says which CIDs may be passed on to Kubo, and whether the pinset is up to date. @default all, and it is */
  readonly pins?: Pick<Pins, 'mayReveal' | 'refresh'>
  /** The folder for temporary files. @default none, so long lists of CIDs stay in memory */
  readonly scratchFolder?: string
  /**
   * Looks up one of the calling owner's pins, including pins that are pending or have failed, which `peer` hides. Set
   * only if the caller is an owner.
   */
  readonly owned?: (cid: CidString, signal: AbortSignal) => Promise<OwnedPin | undefined>
}

/** A response of raw bytes, such as the content of a file. */
export interface BytesAnswer {
  readonly bytes: AsyncIterable<Uint8Array>
  /** The total number of bytes, if known. Without it, `ipfs` prints its progress bar over the content. */
  readonly length?: number
}

/** A response that is a single JSON object. Its text is streamed in parts, because all of it may not fit in memory. */
export interface JsonAnswer {
  readonly json: AsyncIterable<string>
}

/**
 * What a command can return: a JSON object (whole or in parts), a stream of values that is sent as one JSON line each,
 * or raw bytes.
 */
export type CommandAnswer =
  | Readonly<Record<string, unknown>>
  | JsonAnswer
  | AsyncIterable<object | string>
  | BytesAnswer

/** Commands by their path below `/api/v0/`, such as `pin/add`. */
export type Commands = Readonly<Record<string, Declared>>

const PART_CHARACTERS = 32 * 1024

/**
 * Yields the text of a large JSON object in parts: `before`, then the items separated by commas, then `after`.
 *
 * @param items - JSON fragments, which are either array elements or `"name":value` pairs
 */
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
