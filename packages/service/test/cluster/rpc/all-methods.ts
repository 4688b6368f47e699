/** The calls between peers of the core and of all features. */

import { indexMethods } from '../../../src/cluster/rpc/method.ts'
import { rpcMethods } from '../../../src/cluster/rpc/methods.ts'
import { featureCalls, type features } from '../../../src/features/index.ts'

export const methodsByName = indexMethods([...Object.values(rpcMethods), ...featureCalls])

type Values<T> = T extends unknown ? T[keyof T] : never

export type AnyRpcMethod = Values<Values<typeof rpcMethods> | (typeof features)[number]['calls'][number]>
