/**
 * Declares the calls with which clients read and change owners and their claims at a server. `remote-owners.ts` makes
 * the calls, and `answer-owners.ts` answers them.
 */

import { maxTrashCids } from '@quorate/client/api'
import * as z from 'zod'
import { stream, unary } from '../../cluster/rpc/method.ts'
import {
  cid,
  contentState,
  count,
  encoded,
  MAX_DISCARDED_BLOCKS,
  MAX_PINS_AT_ONCE,
  pinOptions,
  pinRecord,
  stamp,
  statedOptions,
  warnings
} from '../../cluster/rpc/schemas.ts'

const owner = z.string().max(64)
/** The highest log index that the client has seen. The server applies the log up to this index before it answers. */
const after = count
const limits = z.object({ quotaBytes: count, maxPins: count, maxCopies: count })
const described = limits.extend({
  name: owner,
  createdMs: z.number(),
  pins: count,
  bytes: count,
  recordBytes: count.exactOptional(),
  leftoverBytes: count.exactOptional()
})
const written = z.object({ owner: described, index: count })
const ownedPin = z.object({
  pin: pinRecord,
  state: z.enum(['pending', 'failed', 'pinned']),
  bytes: count,
  error: z.string()
})
const trashRequest = z.object({
  owner,
  selection: z.object({ cids: z.array(cid).max(maxTrashCids), sinceMs: count.optional(), by: z.string().optional() }),
  after
})
/** The ID of the last pin that the client has received. The list continues after it. */
const last = z.string().optional()

/** Maximum number of nodes in one call of `linkCounts`. */
export const MAX_COUNTED_NODES = 256

export const ownerMethods = {
  /** Asks a holder about the previous version of a DAG that is being measured. `base-counts.ts` has both sides. */
  linkCounts: unary(
    'Owners.linkCounts',
    'member',
    { root: cid, nodes: z.array(cid).max(MAX_COUNTED_NODES).readonly() },
    {
      counts: z
        .object({ blocks: count, bytes: count, nodes: z.array(z.tuple([count, count, count]).readonly()).readonly() })
        .optional()
    }
  ),
  /** Returns the previous version of an owner's pin. `predecessors.ts` has both sides. */
  predecessor: unary('Owners.predecessor', 'member', { cid, after }, { base: cid.optional(), hasOwners: z.boolean() }),
  list: stream('Owners.list', 'member', { after }, described),
  get: unary('Owners.get', 'member', { owner, after }, described),
  create: unary('Owners.create', 'member', { owner, limits, stamp, after }, written),
  set: unary('Owners.set', 'member', { owner, changes: limits.partial(), stamp, after }, written),
  remove: unary(
    'Owners.remove',
    'member',
    { owner, purgeTrash: z.boolean().optional(), stamp, after },
    { index: count }
  ),
  discard: unary('Owners.discard', 'member', { blocks: z.array(encoded).max(MAX_DISCARDED_BLOCKS) }, z.boolean()),
  pin: unary('Owners.pin', 'member', { owner, cid, after }, { found: ownedPin.optional() }),
  pins: stream(
    'Owners.pins',
    'member',
    { owner, last, consistency: z.enum(['default', 'linearizable', 'local']).optional(), after },
    ownedPin
  ),
  /** Makes several claims, which are committed together in one command. */
  claim: unary(
    'Owners.claim',
    'member',
    {
      owner,
      requests: z
        .array(
          z.object({
            cid,
            options: pinOptions,
            stated: statedOptions.optional(),
            bytes: count.optional(),
            isUnpinned: z.boolean().optional(),
            replaces: cid.optional()
          })
        )
        .max(MAX_PINS_AT_ONCE),
      stamp,
      after
    },
    {
      results: z.array(z.union([ownedPin, z.object({ code: z.string(), message: z.string() })])),
      warnings,
      index: count
    }
  ),
  release: unary(
    'Owners.release',
    'member',
    { owner, cid, by: z.string().optional(), stamp, after },
    { pin: pinRecord, index: count }
  ),
  trashed: stream('Owners.trashed', 'member', trashRequest.extend({ last }), encoded),
  restore: stream('Owners.restore', 'member', trashRequest, {
    cid,
    name: z.string(),
    content: contentState,
    hadExpired: z.boolean(),
    error: z.string(),
    index: count
  }),
  purge: stream('Owners.purge', 'member', trashRequest, { entry: encoded, index: count }),
  /**
   * An endless stream of the changes of one owner's pins. A row without `change` marks the end of each group of
   * changes, and also serves as a heartbeat.
   */
  changes: stream(
    'Owners.changes',
    'member',
    { owner, after },
    {
      index: count,
      change: z
        .discriminatedUnion('type', [
          z.object({ type: z.literal('pin'), pin: pinRecord, before: pinRecord.optional() }),
          z.object({ type: z.literal('unpin'), pin: pinRecord }),
          z.object({ type: z.literal('restored') })
        ])
        .optional()
    }
  )
} as const
