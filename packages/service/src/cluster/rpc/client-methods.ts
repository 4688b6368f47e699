/**
 * Declares the calls with which clients read and change the replicated state through a server. They are part of the
 * table in `methods.ts`.
 */

import { pinClaimsCodec, rebalanceSteps } from '@quorate/client/api'
import * as z from 'zod'
import {
  after,
  by,
  entry,
  index,
  json,
  last,
  optional,
  pin,
  restored,
  SLOW,
  selection,
  TRASH_LIST,
  token
} from './codings.ts'
import { stream, unary } from './method.ts'
import { pages, rows, value } from './relayed.ts'
import {
  cid,
  count,
  followed,
  MAX_PINS_AT_ONCE,
  MAX_ROOTS,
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
  uploadMerge,
  warnings
} from './schemas.ts'

/**
 * How long a rebalance may run without reporting progress. It starts with garbage collection, for which the IPFS nodes
 * first read every pin.
 */
const REBALANCE = { timeoutMs: 60 * 60 * 1_000, isLive: true }

const peer = peerId
const writtenPin = z.object({ pin: pinRecord, index })
const rebalanceProgress = {
  step: z.enum(rebalanceSteps),
  movedPins: z.number(),
  movedBytes: z.number(),
  keptCopies: z.number(),
  disks: z.array(z.object({ peer, usedBytes: z.number(), totalBytes: z.number() }))
}
const admission = { peer: peer.optional(), storing: storingCopies.optional() }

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
        kept: z.object({ untilMs: count, mode: pinMode, isSoft: z.boolean().optional() }).optional(),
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
     * calling peer. With `last`, the list begins after that ID.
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
        allocations: z.array(peerId),
        /** See `Fences.next`. */
        fence: count.optional()
      }
    ),
    /**
     * Pins a CID and returns the stored pin. `again` marks a retry: an earlier attempt may already have been applied,
     * with different allocations.
     */
    pin: unary(
      'Pins.pin',
      'member',
      {
        cid,
        options: pinOptions,
        stamp,
        again: z.boolean(),
        after,
        replaces: cid.optional(),
        by,
        stated: statedOptions.optional(),
        upload: uploadMerge
      },
      writtenPin.extend({ warnings })
    ),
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
        upload: uploadMerge,
        stamp,
        after
      },
      {
        refusals: z.array(z.object({ at: count, code: z.string(), message: z.string() })),
        warnings,
        index: count
      }
    ),
    attempt: unary(
      'Pins.attempt',
      'member',
      { cid, id: z.uuid(), options: pinOptions.optional(), stamp, after },
      { isMade: z.boolean(), index: count }
    ),
    unpin: unary('Pins.unpin', 'member', { cid, stamp, after, by, isUpload: z.boolean().optional() }, writtenPin),
    /**
     * Lists the roots of the trash entries whose content is still kept. This includes shards, and roots that were
     * pinned again.
     */
    kept: stream(
      'Trash.kept',
      'member',
      nothing,
      z.array(roots.element.extend({ isPrivate: z.boolean().optional() })).max(MAX_ROOTS)
    )
  },
  claims: {
    claims: value('Pins.claims', 'read the claims', [{ cid }], { after }, { json: json(pinClaimsCodec) }),
    mayReveal: value('Pins.mayReveal', 'ask whether a block is private', [{ cid }], { after }, { may: z.boolean() }),
    protect: value('Pins.protect', 'protect', [{ cid }, { protected: z.boolean() }], { stamp, after }, { pin, index }),
    switchShards: value(
      'Pins.switchShards',
      'replace lost shards',
      [{ cid }, { from: cid.optional() }, { to: cid }],
      { stamp, after },
      { index }
    )
  },
  /** `Fences` */
  fences: {
    passed: value('Fences.passed', 'read the fence', [], { after }, { fence: count }),
    pass: value('Fences.pass', 'move the fence', [{ fence: count }], { after }, { index }, { timeoutMs: 60_000 })
  },
  /** `TrashApi` */
  trash: {
    list: pages('Trash.list', 'list the removed pins', [{ selection }], { last, after }, entry, TRASH_LIST),
    restore: pages('Trash.restore', 'restore pins', [{ selection }], { after }, restored, SLOW),
    purge: pages('Trash.purge', 'purge removed pins', [{ selection }], { after }, entry, SLOW)
  },
  /** `Servers` */
  servers: {
    add: value('Servers.add', 'add a peer', [{ peer }], {}, nothing),
    admit: value('Servers.admit', 'admit a peer', [admission], {}, nothing),
    remove: value('Servers.remove', 'remove a peer', [{ peer }], {}, nothing),
    drain: value('Servers.drain', 'drain a peer', [{ peer }, { draining: z.boolean() }], {}, nothing),
    allowPrivate: value('Servers.allowPrivate', 'change a member', [{ peer }, { isAllowed: z.boolean() }], {}, nothing),
    transfer: value('Servers.transfer', 'hand leadership over', [{ to: peer.optional() }], {}, { leader: peer }),
    status: rows('Servers.status', 'read the status of the servers', [], {}, raftPeer, { timeoutMs: 10_000 })
  },
  placement: {
    /** If the server fails, the next server starts a new rebalance from the current disk usage. */
    rebalance: rows('Servers.rebalance', 'move pins', [], {}, rebalanceProgress, REBALANCE)
  },
  /** Calls with which clients manage access tokens. */
  tokens: {
    create: value('Tokens.create', 'create a token', [{ record: token }], {}, nothing),
    /** For 0.26.0: its clients call this instead of `create` for a token that has limits. */
    createLimited: value('Tokens.createLimited', 'create a token', [{ record: token }], {}, nothing),
    spend: value('Tokens.spend', 'use an upload URL', [{ text: z.string().max(128) }], {}, { record: optional(token) }),
    revoke: value('Tokens.revoke', 'revoke a token', [{ id: z.string().max(64) }], {}, nothing)
  }
} as const
