/** Lists all features. `agent/` opens them in the order of the list, and stops them in the reverse order. */

import { backups } from './backups/index.ts'
import { datacenters } from './datacenters/index.ts'
import type { Feature } from './feature.ts'
import { files } from './files/index.ts'
import { moveIn } from './move-in/index.ts'
import { names } from './names/index.ts'
import { owners } from './owners/index.ts'
import { takedown } from './takedown/index.ts'

export const features: readonly Feature[] = [takedown, owners, names, files, datacenters, backups, moveIn]

/** The RPC methods of all features. */
export const featureCalls = features.flatMap(({ calls }) => calls)

/** The functions that add the routes of all features to the REST API. */
export const featureRoutes = features.flatMap(({ routes }) => routes ?? [])
