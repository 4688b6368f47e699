/**
 * The JSON formats for mirrors. A mirror copies the pins of a source datacenter into this datacenter. It uses the
 * source's `ClusterIdentity` to notice when that cluster has been rebuilt.
 */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

/**
 * The states of a mirror:
 *
 * - `comparing`: it is comparing the two pinsets.
 * - `following`: it copies each change as it happens.
 * - `waiting`: it is blocked, and `error` gives the reason.
 */
export const mirrorStates = ['comparing', 'following', 'waiting'] as const

/**
 * What an operator can do with orphaned copies, which are mirrored pins that the source lost in a rebuild. Either
 * decision clears the alert.
 */
export const mirrorDecisions = ['keep', 'release'] as const
export type MirrorDecision = (typeof mirrorDecisions)[number]

const mirrorStatus = {
  /** The datacenter that the pins come from. */
  from: s.text,
  state: s.oneOf(mirrorStates),
  /**
   * How long the source datacenter has had changes that are not copied yet, or has not responded. It is 0 if everything
   * is copied.
   */
  lagMs: s.integer,
  /** Number of pins that were copied or updated since the current leader was elected. */
  copied: s.integer,
  removed: s.integer,
  /** Number of pins that this datacenter refuses. They are retried every minute. */
  refused: s.integer,
  /**
   * Number of mirrored pins that the source datacenter lost when it was rebuilt or recovered. Absent if there are none.
   */
  orphaned: s.optional(s.integer),
  /**
   * The operator's decision about the orphaned copies. Until there is a decision, the copies are kept and an alert is
   * raised.
   */
  decision: s.optional(s.oneOf(mirrorDecisions)),
  error: s.omitEmpty(s.text)
}
export interface MirrorStatus extends s.Shape<typeof mirrorStatus> {}
export const mirrorCodec: Codec<MirrorStatus> = s.object('mirror', mirrorStatus)

const founding = {
  id: s.text,
  /** When the cluster was bootstrapped. Absent if an existing cluster received its founding ID during an upgrade. */
  foundedAtMs: s.named('founded_at', s.optional(s.givenTime))
}
/**
 * The founding ID, a random ID that a cluster gets once. A rebuilt cluster gets a new founding ID, even if its cluster
 * ID stays the same.
 */
export interface Founding extends s.Shape<typeof founding> {}

const clusterIdentity = {
  clusterId: s.text,
  /** The founding ID. A cluster gets it a moment after its first election. */
  founding: s.optional<Founding>(s.object('identity.founding', founding))
}
export interface ClusterIdentity extends s.Shape<typeof clusterIdentity> {}
export const clusterIdentityCodec: Codec<ClusterIdentity> = s.object('identity', clusterIdentity)
