/** The parts from which the tables of routes are made. */

import type { Codec } from './json.ts'
import type { ObjectAnswer, StreamAnswer } from './route.ts'
import { noParams, noQuery } from './route-parameters.ts'

export const objectOf = <T>(codec: Codec<T>): ObjectAnswer<T> => ({ kind: 'object', codec })
export const streamOf = <T>(codec: Codec<T>): StreamAnswer<T> => ({ kind: 'stream', codec })

/** The properties that most routes have. */
export const plain = { params: noParams, query: noQuery, body: 'none', bodyCodec: undefined } as const
