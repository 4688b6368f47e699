/**
 * Defines a *change*, which is the atomic request that the leader applies to a tree, and the leader's answer. Both
 * travel as JSON text, because a path may contain lone surrogates (`@quorate/base/byte-names`) that CBOR would replace.
 */

import { errorMessage } from '@quorate/base'
import { ApiError, BadRequestError, type CidString, ConsensusUnavailableError, isJobName } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { type TreeEdit, TreeEditError, type WriteOptions } from '@quorate/ipfs'
import type { LockRights, TreeCopies, TreeVersion } from '@quorate/ports'
import * as z from 'zod'
import { asApiError } from '../../client-role/server-link.ts'
import { cid, count, peerId } from '../../cluster/rpc/schemas.ts'
import { DIGEST_LENGTH, type LastSync } from '../../state/trees/last-syncs.ts'
import type { TreeRoots } from '../../state/trees/stored-tree.ts'
import { switchLimits } from '../../state/trees/tree-ops.ts'
import { purgeAdvice } from '../owners/index.ts'
import type { PurgedEntry } from './purged-files.ts'

/** Maximum length of the JSON text of one change. */
export const MAX_CHANGE_LENGTH = 1_000_000
/** Maximum size of the content that travels inside a change. */
export const SMALL_WRITE_BYTES = 64 * 1024

export interface Change extends LockRights {
  /** A write with its content (`small-writes.ts`), which is applied before `edits`. */
  readonly small?: (WriteOptions & { readonly base64: string }) | undefined
  /**
   * For a rollback, the roots to which the edits are applied. The change is refused unless the tree still has the root
   * `replaces`.
   */
  readonly from?: (TreeRoots & { readonly replaces: CidString }) | undefined
  readonly edits?: readonly TreeEdit[] | undefined
  /** Edits of the folder of removed files (`removed-files.ts`). They are applied before `edits`. */
  readonly removed?: readonly TreeEdit[] | undefined
  /** What a purge adds to the list of purged files. */
  readonly purged?: readonly PurgedEntry[] | undefined
  /** New replication factors. 0 selects the default. */
  readonly copies?: TreeCopies | undefined
  /** The CIDs whose temporary claims end when the change commits. */
  readonly releases?: readonly CidString[] | undefined
  /** The peers that have received the content. They are preferred if the tree needs new holders. */
  readonly placed?: readonly string[] | undefined
  /** Limits the estimate of the content that the edits delete, if the sender knows that most of it stays. */
  readonly maxFreedBytes?: number | undefined
  /** The size of the blocks that were stored for this change without a temporary claim. */
  readonly arrivedBytes?: number | undefined
  /** Set for the cluster's own changes, which keep no removed file and ignore quota, deny list and locks. */
  readonly isRewrite?: boolean | undefined
  /** Set if `removed` deletes the buckets whose time has passed. */
  readonly isExpiry?: boolean | undefined
  /**
   * Makes the default history give way by about this size and number of versions (`dropOldest`), after the edits. With
   * a size of 0, the change commits although it alters nothing, so that the history gives way as the quota requires.
   */
  readonly freeBytes?: number | undefined
  readonly freeCount?: number | undefined
  /** A sync sets this to its destination path, so that the tree records the result. */
  readonly synced?: string | undefined
  /** Names the job of a sync. The change then commits even if it alters no file. */
  readonly lastSync?: LastSync | undefined
}

/** A change on its way to the leader. */
export interface ChangeRequest {
  /** The name of an owner, or '' for the operators' tree. */
  readonly tree: string
  /** A random ID, which is the same in every attempt. */
  readonly id: string
  /** A revision that the tree had before the first attempt. */
  readonly since: number
  /** Whether an earlier attempt may have reached a leader. */
  readonly isRepeat: boolean
  /** The `Change` as JSON. */
  readonly change: string
}

/** The result of a successful change. `isCommitted` is false if there was nothing to change. */
export type Changed = TreeVersion & { readonly isCommitted: boolean }

/** The leader's final answer. Any other failure of a request says nothing about its earlier attempts. */
export const verdict = z.union([
  z.object({ root: cid, revision: count, isCommitted: z.boolean() }),
  z.object({ isOfEdit: z.boolean(), code: z.string(), message: z.string() })
])
export type Verdict = z.infer<typeof verdict>

const flag = z.boolean().optional()
const at = { path: z.string(), ifCid: z.union([z.literal(''), cid]).optional() }
const cidOptions = { cidVersion: z.literal([0, 1]).optional(), hash: z.string().optional() }
const placement = { ...at, parents: flag, overwrite: z.enum(['file', 'any']).optional() }
const write = {
  ...at,
  ...cidOptions,
  offset: z.number().optional(),
  create: flag,
  parents: flag,
  truncate: flag,
  rawLeaves: flag
}
const edits = z.array(
  z.discriminatedUnion('op', [
    z.object({ op: z.literal('mkdir'), ...at, ...cidOptions, parents: flag }),
    z.object({ op: z.literal('put'), ...placement, cid, dagBytes: z.number().nonnegative().optional() }),
    z.object({ op: z.literal('cp'), ...placement, from: z.string() }),
    z.object({ op: z.literal('mv'), ...at, from: z.string() }),
    z.object({ op: z.literal('rm'), ...at, recursive: flag, force: flag, everywhere: flag }),
    z.object({ op: z.literal('write'), ...write, data: z.looseObject({ cid, dagBytes: count, fileBytes: count }) }),
    z.object({ op: z.literal('chmod'), ...at, mode: z.number() }),
    z.object({
      op: z.literal('touch'),
      ...at,
      mtime: z.object({ seconds: z.number(), nanoseconds: z.number() }).optional()
    })
  ])
)
const digest = z
  .string()
  .length(DIGEST_LENGTH)
  .regex(/^[\w-]*$/)
export const lastSync = z.object({ destination: digest, result: digest, job: z.string().refine(isJobName) })
const sixBytes = count.max(2 ** 48 - 1)
const change = z.object({
  small: z.object({ ...write, base64: z.string().max(4 * Math.ceil(SMALL_WRITE_BYTES / 3)) }).optional(),
  from: z.object({ root: cid, outer: cid.optional(), replaces: cid }).optional(),
  edits: edits.optional(),
  removed: edits.optional(),
  purged: z.array(z.tuple([sixBytes, sixBytes, sixBytes])).optional(),
  copies: z.object({ replicationFactorMin: z.int(), replicationFactorMax: z.int() }).optional(),
  releases: z.array(cid).max(switchLimits.releases).optional(),
  placed: z.array(peerId).optional(),
  maxFreedBytes: count.optional(),
  arrivedBytes: count.optional(),
  isRewrite: flag,
  isExpiry: flag,
  freeBytes: count.optional(),
  freeCount: count.optional(),
  lockTokens: z.array(z.string()).optional(),
  breaksLocks: flag,
  synced: z.string().optional(),
  lastSync: lastSync.optional()
})

/** @throws {ApiError} `too-large` */
export function encodeChange(change: Change): string {
  const text = JSON.stringify(change)
  if (text.length <= MAX_CHANGE_LENGTH) return text
  const message = `the edits of one request take ${text.length} bytes, and the limit is ${MAX_CHANGE_LENGTH}`
  throw new ApiError('too-large', message)
}

/** @throws {BadRequestError} */
export function decodeChange(text: string): Change {
  try {
    const sent = JSON.parse(text)
    // For 0.26.0: it sends `small` as the first edit.
    if (sent?.edits?.[0]?.op === 'small') sent.small = sent.edits.shift()
    return change.parse(sent)
  } catch (cause) {
    const [issue] = cause instanceof z.ZodError ? cause.issues : []
    const reason = issue === undefined ? errorMessage(cause) : `${issue.path.join('.')}: ${issue.message}`
    throw new BadRequestError(`invalid change of a tree: ${reason}`, { cause })
  }
}

/** Returns the CIDs that the edits bring into a tree. */
export const broughtBy = (list: readonly TreeEdit[] = []): CidString[] =>
  list.flatMap((edit) => (edit.op === 'put' ? edit.cid : edit.op === 'write' ? edit.data.cid : []))

export const refusalFor = (error: unknown, past?: Parameters<typeof purgeAdvice>[0]): Verdict => ({
  isOfEdit: error instanceof TreeEditError,
  code: error instanceof TreeEditError ? error.code : codeOf(error),
  message: JSON.stringify(errorMessage(error) + (codeOf(error) === 'over-quota' ? purgeAdvice(past) : ''))
})

/** Returns the result that a verdict reports, or throws its refusal. */
export function resultOf(answer: Verdict): Changed {
  if ('root' in answer) return answer
  const message = String(JSON.parse(answer.message))
  throw answer.isOfEdit
    ? new TreeEditError(answer.code as TreeEditError['code'], message)
    : asApiError(answer.code, message)
}

export const unknownOutcome = (reason: string, cause?: unknown): ApiError =>
  new ConsensusUnavailableError(`the change of the tree may have been applied: ${reason}`, { cause })
