/** The calls between peers of the core and of all features. */

import { indexMethods } from '../../../src/cluster/rpc/method.ts'
import { rpcMethods } from '../../../src/cluster/rpc/methods.ts'
import type { backupMethods } from '../../../src/features/backups/calls.ts'
import type { mirrorMethods } from '../../../src/features/datacenters/calls.ts'
import type { treeMethods } from '../../../src/features/files/calls.ts'
import { featureCalls } from '../../../src/features/index.ts'
import type { migrationMethods } from '../../../src/features/move-in/calls.ts'
import type { nameMethods, seriesMethods } from '../../../src/features/names/calls.ts'
import type { ownerMethods } from '../../../src/features/owners/calls.ts'
import type { denialMethods, erasureMethods, searchMethods } from '../../../src/features/takedown/calls.ts'

export const methodsByName = indexMethods([...Object.values(rpcMethods), ...featureCalls])

type Values<T> = T extends unknown ? T[keyof T] : never

export type AnyRpcMethod = Values<
  | Values<typeof rpcMethods>
  | typeof backupMethods
  | typeof mirrorMethods
  | typeof migrationMethods
  | typeof nameMethods
  | typeof seriesMethods
  | typeof ownerMethods
  | typeof treeMethods
  | typeof denialMethods
  | typeof erasureMethods
  | typeof searchMethods
>
