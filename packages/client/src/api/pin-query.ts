/** The query of `POST /pins/<cid>` and `POST /pins/<path>`: the options of a pin, and the parameter `merge`. */

import type { PinOptions } from './pin-codec.ts'
import type { PinOptionName, PinRequest } from './pin-many-codec.ts'
import { defaultPinOptions, readPinOptions, writePinOptions } from './pin-options.ts'
import { booleanParameter, type QueryCodec } from './query.ts'

/** The options of a request to pin one CID. With `stated`, an existing pin keeps its other options. */
export interface PinQuery extends PinOptions, Pick<PinRequest, 'stated'> {}

/** Returns the query for some options. With `merge`, an existing pin keeps the options that have no key in `given`. */
export const pinQueryOf = (given: Partial<PinOptions>, merge: boolean): PinQuery => ({
  ...defaultPinOptions,
  ...given,
  stated: merge ? (Object.keys(given) as PinOptionName[]) : undefined
})

/** The parameters that set each option. The first one is sent without a value to reset the option. */
const parametersOf = {
  name: ['name'],
  mode: ['mode'],
  replicationFactorMin: ['replication-min', 'replication'],
  replicationFactorMax: ['replication-max', 'replication'],
  shardSizeBytes: ['shard-size'],
  userAllocations: ['user-allocations'],
  expireAtMs: ['expire-at', 'expire-in'],
  origins: ['origins']
} as const

export const pinQuery: QueryCodec<PinQuery> = {
  read(query, nowMs) {
    const options = readPinOptions(query, nowMs)
    if (!booleanParameter(query, 'merge', false)) return options
    const stated = Object.entries(parametersOf)
      .filter(([, parameters]) => parameters.some((parameter) => query.has(parameter)))
      .map(([name]) => name as PinOptionName)
    if (Object.keys(options.metadata).length > 0) stated.push('metadata')
    for (const name of ['protected', 'private'] as const) if (options[name] !== undefined) stated.push(name)
    return { ...options, stated }
  },
  write({ stated, ...options }) {
    const query = writePinOptions(options)
    if (stated === undefined) return query
    for (const [name, [parameter]] of Object.entries(parametersOf))
      if (stated.includes(name as PinOptionName) && !query.has(parameter)) query.set(parameter, '')
    query.set('merge', 'true')
    return query
  }
}
