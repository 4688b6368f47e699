/** The calls with which clients read and change the replicated state at a server. They are a part of the table in `methods.ts`. */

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

/** The client has seen the state at this log index. The server waits until it has it too, so that a client never reads an older state. */
const after = count

const asker = z.string().optional()
const writtenPin = z.object({ pin: pinRecord, index: count })
const trashRequest = z.object({
  selection: z.object({ cids: z.array(cid).max(maxTrashCids), sinceMs: count.optional(), by: z.string().optional() }),
  after
})

export const clientMethods = {
  /** The pinset, for clients (`client-role/remote-pins.ts`). */
  pins: {
    /** `kept`: the peers keep content of a removed pin of this CID. */
    get: unary(
      'Pins.get',
      'member',
      { cid, after },
      {
        pin: pinRecord.optional(),
        kept: z.object({ untilMs: count, mode: pinMode }).optional(),
        isHidden: z.boolean().optional(),
        /** Only if the API lists the pin with other options, because it also has a superseded claim. */
        listed: pinRecord.optional()
      }
    ),
    /** In the order of the CIDs' bytes. `own`: only the pins that the caller holds. */
    list: stream('Pins.list', 'member', { after, own: z.boolean() }, pinRecord),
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
    /** All changes after a log index. Does not end. */
    changes: stream('Pins.changes', 'member', { after: after.optional() }, followed),
    refresh: unary(
      'Pins.refresh',
      'member',
      { consistency: z.enum(['default', 'linearizable']), after, tokenId: z.string().optional() },
      // Servers up to 0.9.0 say nothing about the token.
      { stale: z.boolean(), index: count, isRevoked: z.boolean().optional() }
    ),
    /** The replication factors and allocations that a pin with these options would get. */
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
     * `again`: an earlier attempt may have been applied, with other allocations. The answer has the stored pin.
     * Servers up to 0.12.2 ignore `replaces`, and their answer lacks `hasReplaced`.
     */
    pin: unary(
      'Pins.pin',
      'member',
      { cid, options: pinOptions, stamp, again: z.boolean(), after, replaces: cid.optional(), by: asker },
      writtenPin.extend({ hasReplaced: z.boolean().optional(), warnings })
    ),
    /** Who needs a CID, in the JSON of `pinClaimsCodec`. */
    claims: unary('Pins.claims', 'member', { cid, after }, { json: z.string() }),
    /** One command for all. Returns the reason of each refusal, by the position of the request. `isUpload`: the claims are those of an upload. */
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
  /** The removed pins, for clients (`client-role/remote-trash.ts`). Entries are encoded as in `state/removed-pin.ts`. */
  trash: {
    /** `last`: only the entries after this ID. */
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
    /** The entries whose content is kept, with shards, and with those that were pinned again. */
    kept: stream('Trash.kept', 'member', nothing, roots)
  },
  /** The operations of `Servers`, for clients. */
  servers: {
    add: unary('Servers.add', 'member', { peer: peerId }, nothing),
    /** Lets a peer join a cluster that admits by invitation only. With `storing`, the cluster becomes one. */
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
  /** The access tokens, for clients. */
  tokens: {
    create: unary('Tokens.create', 'member', { record: tokenRecord }, nothing),
    /** For a record that servers up to 0.9.0 cannot read. */
    createLimited: unary('Tokens.createLimited', 'member', { record: tokenRecord }, nothing),
    spend: unary('Tokens.spend', 'member', { text: z.string().max(128) }, { record: tokenRecord.optional() }),
    revoke: unary('Tokens.revoke', 'member', { id: z.string().max(64) }, nothing)
  }
} as const
