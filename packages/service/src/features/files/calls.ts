/**
 * Declares the calls with which peers read and change trees. `local-trees.ts` answers them. `remote-trees.ts` makes
 * them on a client, and a server makes `change` to the leader.
 */

import { MAX_PUBLISHED_PINS, syncLimits } from '@quorate/client/api'
import * as z from 'zod'
import { after, index } from '../../cluster/rpc/codings.ts'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { list, value } from '../../cluster/rpc/relayed.ts'
import { cid, count, encoded, MAX_CIDS, nothing, peerId } from '../../cluster/rpc/schemas.ts'
import { LOCK_LIMITS } from '../../state/trees/lock-table.ts'
import { MAX_PURGED_BYTES } from '../../state/trees/stored-tree.ts'
import { lastSync, MAX_CHANGE_LENGTH, verdict } from './change.ts'

/** The name of an owner, or '' for the operators' tree. */
const tree = z.string().regex(/^(?:[a-z0-9][a-z0-9_.-]{0,63})?$/)
const peers = z.array(peerId).readonly()
const factors = { replicationFactorMin: z.int(), replicationFactorMax: z.int() }
const record = z.object({
  tree,
  root: cid,
  outerRoot: cid.optional(),
  revision: count,
  /** The sizes of an owner's tree, as in `StoredTree`. */
  bytes: count,
  removedBytes: count.optional(),
  softBytes: count.optional(),
  ...factors,
  keepMs: count,
  givesWay: z.boolean().optional(),
  isPublic: z.boolean().optional(),
  /** The last sync to the `destination` that `read` was asked about. */
  lastSync: lastSync.optional()
})
const placement = z.object({
  holders: peers,
  minimum: count,
  isPublic: z.boolean().optional(),
  /** Set by `plan` for a private tree, once the cluster keeps such trees out of Kubo. */
  isWithheld: z.boolean().optional()
})
/** Describes a part of a sync or publish. See `TreeUploadOptions` and `TreeUpload.keep`. */
const part = z.object({
  spareBytes: count,
  merged: z.array(cid).max(syncLimits.parts).readonly(),
  name: z.string().max(256).optional()
})
const claim = z.object({
  tree,
  cid,
  bytes: count,
  durationMs: count,
  placed: peers,
  part: part.optional(),
  isForeign: z.boolean().optional()
})

export const claimNameFor = (name: string | undefined): string => (name === undefined ? 'upload' : `upload for ${name}`)

/** What a server knows about the current version of a tree. */
export type TreeRecord = z.infer<typeof record>
/** The peers that are to hold some content, how many copies an acknowledgement needs, and whether it is public. */
export type Placement = z.infer<typeof placement>
/**
 * A request for a temporary claim on the holders of a tree. `bytes` is what it counts for the quota of an owner.
 * `isForeign` lets the holders ask strangers for the content.
 */
export type TemporaryClaim = z.infer<typeof claim>

/** A search for damaged files ends after this many, which is about as many as one change can remove. */
export const MAX_LOST_FILES = 4000
const blocks = z.array(cid).max(MAX_LOST_FILES).readonly()

const purged = encoded.refine(({ length }) => length >= 6 && length <= MAX_PURGED_BYTES).optional()
const leftOut = z.object({
  root: cid,
  outer: cid.optional(),
  timestampMs: count,
  purged,
  // For 0.26.0: without this flag, it refuses to report doubtful files.
  decides: z.literal(true).optional()
})
/** An older version of a tree, and the list of the tree's purged files. */
export type LeftOutRequest = z.infer<typeof leftOut>

/** A path has up to 4,096 bytes, each of which may be percent-encoded. */
const lockPath = z.string().max(3 * 4096)
const ofLock = { token: z.string().max(64), path: lockPath }
const lock = z.object({
  ...ofLock,
  isDeep: z.boolean(),
  isShared: z.boolean(),
  owner: z.string().max(LOCK_LIMITS.ownerCharacters),
  issuer: z.string().max(64).optional(),
  seconds: count
})
const request = z.discriminatedUnion('op', [
  z.object({ op: z.literal('list'), paths: z.array(lockPath).max(16).readonly() }),
  z.object({ op: z.literal('take'), lock }),
  z.object({ op: z.literal('renew'), ...ofLock, seconds: count }),
  z.object({ op: z.literal('release'), ...ofLock }),
  z.object({ op: z.literal('drop'), path: lockPath })
])
const locks = z.array(lock).readonly()

/** The reads of `TreeLink`, and its locks. */
export const treeReads = {
  read: value(
    'Trees.read',
    'read a tree',
    [{ tree }, { isLinearizable: z.boolean() }],
    { after, destination: lastSync.shape.destination.optional() },
    { record, index }
  ),
  list: list('Trees.list', 'list the trees', [], { after }, record),
  plan: value('Trees.plan', 'choose holders', [{ tree }], { after, isPublic: z.boolean().optional() }, placement),
  locks: value('Trees.locks', 'use the locks', [{ tree }, { request }], { after: after.optional() }, { locks }),
  purged: value('Trees.purged', 'read a tree', [{ tree }], { after }, { purged })
}

const keepMs = count.max(1e13).optional()

/** The writes of `TreeLink` that are safe to repeat. */
export const treeWrites = {
  claim: value('Trees.claim', 'keep an upload', [{ claim }], { after }, { placement, index }),
  release: value('Trees.release', 'release an upload', [{ tree }, { cid }], { after }, nothing),
  keep: value('Trees.keep', 'set a retention period', [{ tree }, { keepMs }], { after }, nothing),
  setPublic: value(
    'Trees.setPublic',
    'change the privacy of a tree',
    [{ tree }, { isPublic: z.boolean() }],
    { after },
    nothing
  )
}

const publishedPin = z.object({ cid, name: z.string(), owner: tree, isOld: z.boolean() })
const published = z.object({ pins: z.array(publishedPin).max(MAX_PUBLISHED_PINS).readonly(), unfinished: z.string() })

/** Answered by `published-search.ts`. */
export const publishedCalls = {
  published: value('Trees.published', 'compare the public pins with the trees', [], { after }, published)
}

export const treeMethods = {
  /** Holders answer these two in `lost-files.ts`. `files` is JSON, for the reason given in `change.ts`. */
  incomplete: unary('Trees.incomplete', 'member', { root: cid, outer: cid.optional() }, { files: z.string() }),
  lacking: unary('Trees.lacking', 'member', { blocks }, { blocks }),
  /**
   * Stores new blocks of a private tree for a leader with Kubo (`store-elsewhere.ts`). The only row comes when they are
   * stored. They are protected from garbage collection until the caller ends the stream.
   */
  store: stream(
    'Trees.store',
    'server',
    { blocks: z.array(z.object({ cid, bytes: encoded })).max(MAX_CIDS), placement, isRemoval: z.boolean() },
    nothing
  ),
  /** Every peer answers these two in `rollback.ts`. */
  versions: stream('Trees.versions', 'member', nothing, { lineage: z.string().max(64), cid, timestampMs: count }),
  leftOut: unary('Trees.leftOut', 'member', leftOut, { files: z.string(), isUnrecorded: z.boolean() }),
  /**
   * The last row has the verdict. The rows before it are heartbeats, because a change may wait for a new holder for a
   * long time. A server that is not the leader refuses a request that `isForwarded`, and forwards any other.
   */
  change: stream(
    'Trees.change',
    'member',
    {
      tree,
      id: z.string().max(64),
      since: count,
      isRepeat: z.boolean(),
      change: z.string().max(MAX_CHANGE_LENGTH),
      isForwarded: z.boolean()
    },
    { verdict: verdict.optional(), index: count }
  )
} as const
