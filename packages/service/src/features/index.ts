/** Lists all features. `agent/` opens them in the order of the list, and stops them in the reverse order. */

import type { ClusterPeer } from '@quorate/ports'
import { backups } from './backups/index.ts'
import { datacenters } from './datacenters/index.ts'
import type { Feature } from './feature.ts'
import { files } from './files/index.ts'
import { moveIn } from './move-in/index.ts'
import { names } from './names/index.ts'
import { owners } from './owners/index.ts'
import { policy } from './policy/index.ts'
import { takedown } from './takedown/index.ts'

export const features = [policy, takedown, owners, names, files, datacenters, backups, moveIn] as const

type MembersOf<F> = F extends Feature ? keyof Awaited<ReturnType<F['onClient']>>['api'] : never
/** The operations that the features add to a peer. `agent/` does not compile if `ClusterPeer` has further ones. */
export type FeatureApi = Pick<ClusterPeer, MembersOf<(typeof features)[number]>>

/** The RPC methods of all features. */
export const featureCalls = features.flatMap(({ calls }: Feature) => calls)

/** The functions that add the routes of all features to the REST API. */
export const featureRoutes = features.flatMap(({ routes }: Feature) => routes ?? [])
