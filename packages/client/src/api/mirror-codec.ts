/** The JSON of a mirror: how far this datacenter has copied the pins of another one, and how it recognizes the cluster there. */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

/** `comparing`: it compares both pinsets. `following`: it copies each change. `waiting`: `error` says for what. */
export const mirrorStates = ['comparing', 'following', 'waiting'] as const

/** What an operator can do with orphaned copies. Either decision ends the alert. */
export const mirrorDecisions = ['keep', 'release'] as const
export type MirrorDecision = (typeof mirrorDecisions)[number]

const mirrorStatus = {
  /** The datacenter that the pins come from. */
  from: s.text,
  state: s.oneOf(mirrorStates),
  /** For how long the other datacenter has had changes that are not copied yet, or has not answered. 0: everything is copied. */
  lagMs: s.integer,
  /** Pins that were copied or changed, since the leader has begun to lead. */
  copied: s.integer,
  removed: s.integer,
  /** Pins that this datacenter refuses. It tries them again each minute. */
  refused: s.integer,
  /** Copies of pins that the other datacenter has lost when it was rebuilt or recovered. Missing if there are none. */
  orphaned: s.optional(s.integer),
  /** What an operator has decided about the orphaned copies. Without a decision, they stay and raise an alert. */
  decision: s.optional(s.oneOf(mirrorDecisions)),
  error: s.omitEmpty(s.text)
}
export interface MirrorStatus extends s.Shape<typeof mirrorStatus> {}
export const mirrorCodec: Codec<MirrorStatus> = s.object('mirror', mirrorStatus)

const founding = {
  id: s.text,
  /** Missing if the cluster has got the ID at an upgrade. */
  foundedAtMs: s.named('founded_at', s.optional(s.givenTime))
}
/** A random ID that a cluster gets once. A cluster that is rebuilt gets another one, even if its cluster ID is the same. */
export interface Founding extends s.Shape<typeof founding> {}

const clusterIdentity = {
  clusterId: s.text,
  /** Missing until all servers of an existing cluster are upgraded to 0.13.0. */
  founding: s.optional<Founding>(s.object('identity.founding', founding))
}
export interface ClusterIdentity extends s.Shape<typeof clusterIdentity> {}
export const clusterIdentityCodec: Codec<ClusterIdentity> = s.object('identity', clusterIdentity)
