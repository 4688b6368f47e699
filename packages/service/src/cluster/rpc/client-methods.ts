/**
 * Declares the calls with which clients read and change the replicated state through a server. They are part of the
 * table in `methods.ts`.
 */

import { maxTrashCids, rebalanceSteps } from '@quorate/client/api'
import * as z from 'zod'
import { stream, unary } from './method.ts'
import {
  cid,
  contentState,
  count,
  encoded,
  followed,
  MAX_PINS_AT_ONCE,
  nothing,
  peerId,
  pinMode,
  pinOptions,
  pinPart,
  pinRecord,
  raftPeer,
  roots,
  stamp,
  statedOptions,
  storingCopies,
  tokenRecord,
  warnings
} from './schemas.ts'

/**
 * The highest log index that the client has seen. The server waits until it has applied that index, so that a client
 * never reads an older state.
 */
const after = count

const asker = z.string().optional()
const writtenPin = z.object({ pin: pinRecord, index: count })
const trashRequest = z.object({
  selection: z.object({ cids: z.array(cid).max(maxTrashCids), sinceMs: count.optional(), by: z.string().optional() }),
  after
})

export const clientMethods = {
  /** Calls with which clients read and change the pinset (`client-role/remote-pins.ts`). */
  pins: {
    /** Returns the pin of a CID. `kept` is set if the pin was removed but the peers still keep its content. */
    get: unary(
      'Pins.get',
      'member',
      { cid, after, lineage: z.string().max(64).optional() },
      {
        pin: pinRecord.optional(),
        /** The pin of the current root of the tree that has the given `lineage`. */
        latest: pinRecord.optional(),
        /** See `KeptLookUp`. */
        versionAtMs: count.optional(),
        kept: z.object({ untilMs: count, mode: pinMode }).optional(),
        isHidden: z.boolean().optional(),
        /**
         * The pin as the API lists it. Set only if that differs from `pin`, which happens when the pin also has a
         * superseded claim.
         */
        listed: pinRecord.optional()
      }
    ),
    /**
     * Lists the pins, ordered by the bytes of their CIDs. With `own`, it lists only the pins that are allocated to the
     * calling peer. With `last`, the list begins after that ID. Servers before 0.15.0 ignore `last`.
     */
    list: stream('Pins.list', 'member', { after, own: z.boolean(), last: z.string().optional() }, pinRecord),
    replacements: stream(
      'Pins.replacements',
      'member',
      { after },
      { cid, name: z.string(), successor: cid, owner: z.string(), isListed: z.boolean() }
    ),
    scan: unary(
      'Pins.search',
      'member',
      {
        query: z.object({
          name: z.string(),
          prefix: z.string(),
          metadata: z.record(z.string(), z.string()),
          limit: z.number().int().min(1).max(1000),
          after: cid.optional()
        }),
        after
      },
      { pins: z.array(pinRecord), next: cid.optional() }
    ),
    /** Streams all changes of the pinset after a log index. The stream does not end. */
    changes: stream('Pins.changes', 'member', { after: after.optional() }, followed),
    refresh: unary(
      'Pins.refresh',
      'member',
      { consistency: z.enum(['default', 'linearizable']), after, tokenId: z.string().optional() },
      // Servers up to release 0.9.0 do not send `isRevoked`.
      { stale: z.boolean(), index: count, isRevoked: z.boolean().optional() }
    ),
    /** Returns the replication factors and allocations that a pin with these options would get. */
    plan: unary(
      'Pins.plan',
      'member',
      { options: pinOptions, after },
      {
        replicationFactorMin: z.number().int(),
        replicationFactorMax: z.number().int(),
        allocations: z.array(peerId)
      }
    ),
    /**
     * Pins a CID and returns the stored pin. `again` marks a retry: an earlier attempt may already have been applied,
     * with different allocations.
     *
     * Servers up to release 0.12.2 ignore `replaces`, and their response lacks `hasReplaced`.
     */
    pin: unary(
      'Pins.pin',
      'member',
      { cid, options: pinOptions, stamp, again: z.boolean(), after, replaces: cid.optional(), by: asker },
      writtenPin.extend({ hasReplaced: z.boolean().optional(), warnings })
    ),
    /** Returns the claims on a CID, encoded as JSON by `pinClaimsCodec`. */
    claims: unary('Pins.claims', 'member', { cid, after }, { json: z.string() }),
    /**
     * Pins several CIDs with a single command in the log. For each refused request, the response has its position and
     * the reason. `isUpload` means that the claims belong to an upload.
     */
    pinMany: unary(
      'Pins.pinMany',
      'member',
      {
        requests: z
          .array(z.object({ cid, options: pinOptions, part: pinPart.optional(), stated: statedOptions.optional() }))
          .max(MAX_PINS_AT_ONCE),
        isUpload: z.boolean().optional(),
        stamp,
        after
      },
      {
        refusals: z.array(z.object({ at: count, code: z.string(), message: z.string() })),
        warnings,
        index: count
      }
    ),
    unpin: unary(
      'Pins.unpin',
      'member',
      { cid, stamp, after, by: z.string().optional(), isUpload: z.boolean().optional() },
      writtenPin
    ),
    /** Protects a pin against removal, or removes the protection. */
    protect: unary('Pins.protect', 'member', { cid, protected: z.boolean(), stamp, after }, writtenPin)
  },
  /**
   * Calls with which clients access the trash of removed pins (`client-role/remote-trash.ts`). Entries are encoded as
   * in `state/pins/removed-pin.ts`.
   */
  trash: {
    /** Lists entries of the trash. If `last` is set, the list starts after the entry with that ID. */
    list: stream('Trash.list', 'member', trashRequest.extend({ last: z.string().optional() }), encoded),
    restore: stream('Trash.restore', 'member', trashRequest, {
      cid,
      name: z.string(),
      content: contentState,
      hadExpired: z.boolean(),
      error: z.string(),
      index: count
    }),
    purge: stream('Trash.purge', 'member', trashRequest, encoded),
    /**
     * Lists the roots of the trash entries whose content is still kept. This includes shards, and roots that were
     * pinned again.
     */
    kept: stream('Trash.kept', 'member', nothing, roots)
  },
  /** Calls with which clients run the operations of the `Servers` interface. */
  servers: {
    add: unary('Servers.add', 'member', { peer: peerId }, nothing),
    /**
     * Allows a peer to join an invitation-only cluster. With `storing`, the call also makes the cluster invitation-only
     * if it is not yet.
     */
    admit: unary('Servers.admit', 'member', { peer: peerId.optional(), storing: storingCopies.optional() }, nothing),
    remove: unary('Servers.remove', 'member', { peer: peerId }, nothing),
    drain: unary('Servers.drain', 'member', { peer: peerId, draining: z.boolean() }, nothing),
    transfer: unary('Servers.transfer', 'member', { to: peerId.optional() }, { leader: peerId }),
    status: stream('Servers.status', 'member', nothing, raftPeer),
    /** Moves pins from full disks to emptier ones. */
    rebalance: stream('Servers.rebalance', 'member', nothing, {
      step: z.enum(rebalanceSteps),
      movedPins: z.number(),
      movedBytes: z.number(),
      keptCopies: z.number(),
      disks: z.array(z.object({ peer: peerId, usedBytes: z.number(), totalBytes: z.number() }))
    })
  },
  /** Calls with which clients manage access tokens. */
  tokens: {
    create: unary('Tokens.create', 'member', { record: tokenRecord }, nothing),
    /** Creates a token whose record servers up to release 0.9.0 cannot read. Those servers refuse this method. */
    createLimited: unary('Tokens.createLimited', 'member', { record: tokenRecord }, nothing),
    spend: unary('Tokens.spend', 'member', { text: z.string().max(128) }, { record: tokenRecord.optional() }),
    revoke: unary('Tokens.revoke', 'member', { id: z.string().max(64) }, nothing)
  }
} as const
