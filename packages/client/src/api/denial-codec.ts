/** The JSON of denied content, and of finding and erasing it. IPFS Cluster's API does not have these routes. */

import { pinClaimsCodec } from './claims-codec.ts'
import { parseContentAddress } from './content-url.ts'
import { formatDuration, parseDuration } from './durations.ts'
import { BadRequestError } from './errors.ts'
import type { Codec } from './json.ts'
import * as s from './shape.ts'

const denial = {
  /** Every CID with the same hash is denied too. */
  cid: s.cid,
  /** The path that has led to the CID. Empty if the CID itself was given. For a variant, see `denial-groups.ts`. */
  path: s.omitEmpty(s.text),
  reason: s.text,
  /** A user, `token <name>` or an address. */
  by: s.text,
  deniedAtMs: s.named('denied_at', s.time),
  /** Members do not store it either. */
  erased: s.boolean,
  /** The other CIDs of the same content, which are denied and allowed together with it. */
  variants: s.optional(s.list(s.cid)),
  /** Why the other CIDs could not be computed. Only the answer to a request for a denial has it. */
  variantsError: s.named('variants_error', s.optional(s.text))
}
/** A block that no peer serves or accepts. */
export interface Denial extends s.Shape<typeof denial> {}
export const denialCodec: Codec<Denial> = s.object('denial', denial)

const variants = {
  cids: s.list(s.cid),
  /** Why they could not be computed. There may be others then. */
  error: s.optional(s.text),
  /** The peer is still reading the content, and a later line has the result. */
  working: s.optional(s.boolean)
}
/** The other CIDs that the same file or folder gets from the ways in which Quorate adds content. */
export interface Variants extends s.Shape<typeof variants> {}
export const variantsCodec: Codec<Variants> = s.object('variants', variants)

/** How long a peer may read content to compute its variants. @throws {SyntaxError} */
export function parseHashTimeout(text: string): number {
  const ms = parseDuration(text)
  if (ms < 1 || ms > 24 * 3_600_000) throw new SyntaxError(`${JSON.stringify(text)} is not from 1ms to 24h`)
  return ms
}

const target = {
  cid: s.optional(s.cid),
  path: s.optional(s.parsed(parseContentAddress)),
  hashTimeoutMs: s.named('hash_timeout', s.optional(s.parsed(parseHashTimeout, formatDuration)))
}

/** It has either `cid` or `path`. */
export const denialRequestCodec: Codec<{
  readonly cid?: string
  readonly path?: string
  readonly reason: string
  readonly hashTimeoutMs?: number | undefined
}> = s.object('denial', { ...target, reason: s.text })

/** With both `cid` and `path`, the path is only noted. */
export const erasureRequestCodec: Codec<{
  readonly cid?: string | undefined
  readonly path?: string | undefined
  readonly reason?: string | undefined
  /** Erase even if no copy of a protected pin could be searched. */
  readonly allowUnsearched?: boolean | undefined
  readonly hashTimeoutMs?: number | undefined
  /** Are erased too, in place of the variants that the peer would compute. */
  readonly variants?: readonly string[] | undefined
}> = s.object('erasure', {
  ...target,
  reason: s.optional(s.text),
  variants: s.optional(s.list(s.cid)),
  allowUnsearched: s.named('allow_unsearched', s.optional(s.boolean))
})

export const resolvedPathCodec: Codec<{ readonly cid: string }> = s.object('path', { cid: s.cid })

/** The entries of the list, and the characters of their texts. Every server has the list in memory. */
export const denialLimits = { count: 20_000, cid: 512, reason: 1000, path: 4096 } as const

/** @throws {BadRequestError} if the reason is empty, or a text is beyond `denialLimits` */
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
/** A peer that could not be asked, or has not finished. */
export interface PeerProblem extends s.Shape<typeof peerProblem> {}
const peerProblems = s.list(s.object<typeof peerProblem>('peer', peerProblem))

const searchReport = {
  /** Since the last report: the roots that contain the block, each with who needs it. An entry of the trash is a claim here, also if it keeps nothing. */
  found: s.list(pinClaimsCodec),
  /** The copies that the peers have searched so far, and how many they have. */
  searched: s.integer,
  total: s.integer,
  /** The peers that have not searched all of their copies. Complete in the last report. */
  unasked: peerProblems,
  done: s.boolean
}
/** One line of the search for the pins that contain a block. */
export interface SearchReport extends s.Shape<typeof searchReport> {}
export const searchReportCodec: Codec<SearchReport> = s.object('search', searchReport)

const erasureReport = {
  /** Since the last report: the roots whose claims were removed. */
  removed: s.list(pinClaimsCodec),
  /** The peers that have confirmed that their disks are without the content. */
  erasedAt: s.strings(),
  outstanding: peerProblems,
  /** As in a denial. They are erased too. */
  variants: denial.variants,
  variantsError: denial.variantsError,
  done: s.boolean
}
/** One line of the progress of an erasure. */
export interface ErasureReport extends s.Shape<typeof erasureReport> {}
export const erasureReportCodec: Codec<ErasureReport> = s.object('erasure', erasureReport)
