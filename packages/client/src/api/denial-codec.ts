/**
 * The JSON formats for denying content, finding the pins that contain it, and erasing it. IPFS Cluster's API does not
 * have these routes.
 */

import { pinClaimsCodec } from './claims-codec.ts'
import { parseContentAddress } from './content-url.ts'
import { formatDuration, parseDuration } from './durations.ts'
import { BadRequestError } from './errors.ts'
import type { Codec } from './json.ts'
import * as s from './shape.ts'

const denial = {
  /** The denied CID. Every other CID with the same hash is denied too. */
  cid: s.cid,
  /**
   * The path that was resolved to get the CID. Empty if the CID was given directly. In the entry of a variant, it is
   * `/ipfs/` followed by the CID that the variant belongs to.
   */
  path: s.omitEmpty(s.text),
  reason: s.text,
  /** Who denied the content: a user name, `token <name>`, or a network address. */
  by: s.text,
  deniedAtMs: s.named('denied_at', s.time),
  /** Whether the content is also erased, which means that members do not store it. */
  erased: s.boolean,
  /** The other CIDs of the same content, which are denied and allowed together with it. */
  variants: s.optional(s.list(s.cid)),
  /** Why the variants could not be computed. Present only in the response to the request that created the denial. */
  variantsError: s.named('variants_error', s.optional(s.text)),
  /** Set with `variantsError` if the cluster has the content, so that its variants could have been denied. */
  isIncomplete: s.named('incomplete', s.optional(s.boolean))
}
/** A block that no peer serves or accepts. */
export interface Denial extends s.Shape<typeof denial> {}
export const denialCodec: Codec<Denial> = s.object('denial', denial)

const variants = {
  cids: s.list(s.cid),
  /** Why the variants could not be computed. If this is set, `cids` may be incomplete. */
  error: s.optional(s.text),
  /** Set while the peer is still reading the content. A later line of the response has the result. */
  working: s.optional(s.boolean),
  /** Set with `error`, unless the cause is that the content is empty or that no peer has any of it. */
  isIncomplete: s.named('incomplete', s.optional(s.boolean))
}
/**
 * The variants of a CID: the other CIDs that the same file or folder gets from the different ways in which Quorate adds
 * content.
 */
export interface Variants extends s.Shape<typeof variants> {}
export const variantsCodec: Codec<Variants> = s.object('variants', variants)

/**
 * Parses the time that a peer may spend reading content to compute its variants.
 *
 * @param parse - reads the duration. By default, only Go's format is accepted
 * @throws {SyntaxError} unless the text is a duration from 1 ms to 24 hours
 */
export function parseHashTimeout(text: string, parse = parseDuration): number {
  const ms = parse(text)
  if (ms < 1 || ms > 24 * 3_600_000) throw new SyntaxError(`${JSON.stringify(text)} is not from 1ms to 24h`)
  return ms
}

/** Returns the `path` with which a denial records that its CID is a version of a path in a tree. */
export const treeLabelOf = (owner: string, path: string): string => `tree:${owner}${path}`

export const isTreeLabel = (path: string): boolean => /^tree:[^/]*\//.test(path)

const target = {
  cid: s.optional(s.cid),
  path: s.optional(s.parsed((text) => (isTreeLabel(text) ? text : parseContentAddress(text)))),
  hashTimeoutMs: s.named('hash_timeout', s.optional(s.parsed(parseHashTimeout, formatDuration)))
}

/** The codec for a request to deny content. The request has `cid`, `path`, or `cid` with a `treeLabelOf`. */
export const denialRequestCodec: Codec<{
  readonly cid?: string
  readonly path?: string
  readonly reason: string
  readonly hashTimeoutMs?: number | undefined
}> = s.object('denial', { ...target, reason: s.text })

/**
 * The codec for a request to erase content. If both `cid` and `path` are given, the path is recorded but not resolved.
 */
export const erasureRequestCodec: Codec<{
  readonly cid?: string | undefined
  readonly path?: string | undefined
  readonly reason?: string | undefined
  /** Erase even if a protected pin could not be searched for the block on any of its holders. */
  readonly allowUnsearched?: boolean | undefined
  readonly hashTimeoutMs?: number | undefined
  /** Variants to erase together with the CID, instead of the variants that the peer would compute. */
  readonly variants?: readonly string[] | undefined
}> = s.object('erasure', {
  ...target,
  reason: s.optional(s.text),
  variants: s.optional(s.list(s.cid)),
  allowUnsearched: s.named('allow_unsearched', s.optional(s.boolean))
})

export const resolvedPathCodec: Codec<{ readonly cid: string }> = s.object('path', { cid: s.cid })

/**
 * The maximum number of denials, and the maximum length of each text field in characters. The limits exist because
 * every server keeps the list in memory.
 */
export const denialLimits = { count: 20_000, cid: 512, reason: 1000, path: 4096 } as const

/**
 * Validates a denial.
 *
 * @throws {BadRequestError} if the reason is empty, or a text field exceeds `denialLimits`
 */
export function checkDenial(denial: Pick<Denial, 'cid' | 'path' | 'reason'>): void {
  if (denial.reason.trim() === '')
    throw new BadRequestError('a denial needs a reason, such as the number of the notice')
  for (const field of ['cid', 'reason', 'path'] as const) {
    const { length } = denial[field]
    if (length > denialLimits[field])
      throw new BadRequestError(`the ${field} has ${length} characters, and the limit is ${denialLimits[field]}`)
    if (/\p{Surrogate}/u.test(denial[field])) throw new BadRequestError(`the ${field} is not valid Unicode`)
  }
}

const peerProblem = { peer: s.text, peername: s.text, why: s.text }
/** A peer that could not be reached or has not finished its part, with the reason. */
export interface PeerProblem extends s.Shape<typeof peerProblem> {}
const peerProblems = s.list(s.object<typeof peerProblem>('peer', peerProblem))

const treeEntry = {
  /** The owner of the tree. Empty for the operators' tree. */
  owner: s.omitEmpty(s.text),
  /** The path of the entry in the tree. For a removed file, it is the path that the file had. */
  path: s.text,
  cid: s.cid,
  /** Whether the entry is among the removed files, which are the deleted and overwritten versions. */
  removed: s.boolean,
  removedAtMs: s.named('removed_at', s.optional(s.givenTime)),
  /** Identifies the entry among the files or the removed files of its tree. Its form may change. */
  place: s.text
}
/** A file or folder of a tree that contains a block. */
export interface TreeEntry extends s.Shape<typeof treeEntry> {}
const treeEntries = s.optional(s.list(s.object<typeof treeEntry>('entry', treeEntry)))

const searchReport = {
  /**
   * The root CIDs found to contain the block since the previous report, each with its claims. A trash entry is listed
   * as a claim here even if it does not keep the content.
   */
  found: s.list(pinClaimsCodec),
  /** The entries of trees that were found to contain the block since the previous report. */
  files: treeEntries,
  /** Number of copies that the peers have searched so far, out of `total`. */
  searched: s.integer,
  total: s.integer,
  /** The peers that have not searched all of their copies. This list is complete only in the last report. */
  unasked: peerProblems,
  done: s.boolean
}
/** One progress report of the search for the pins that contain a block. */
export interface SearchReport extends s.Shape<typeof searchReport> {}
export const searchReportCodec: Codec<SearchReport> = s.object('search', searchReport)

const erasureReport = {
  /** The root CIDs whose claims were removed since the previous report. */
  removed: s.list(pinClaimsCodec),
  /** The entries that were removed from trees since the previous report. */
  files: treeEntries,
  /** The IDs of the peers that have confirmed that the content is gone from their disks. */
  erasedAt: s.strings(),
  outstanding: peerProblems,
  /** The other CIDs of the same content, which are erased too. */
  variants: denial.variants,
  variantsError: denial.variantsError,
  done: s.boolean
}
/** One progress report of an erasure. */
export interface ErasureReport extends s.Shape<typeof erasureReport> {}
export const erasureReportCodec: Codec<ErasureReport> = s.object('erasure', erasureReport)
