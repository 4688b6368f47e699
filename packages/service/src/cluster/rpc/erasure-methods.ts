/** The calls of an erasure. Clients make the first four at a server (`features/takedown/erase/remote-erasures.ts`). A part of `methods.ts`. */

import * as z from 'zod'
import { denialRequest } from '../../features/takedown/calls.ts'
import { stream, unary } from './method.ts'
import { cid, count, encoded, MAX_CIDS } from './schemas.ts'

export const MAX_WHY_LENGTH = 1024

/** As in `client-methods.ts`. */
const after = count
const roots = z.array(cid).max(MAX_CIDS)
const blocks = z.array(encoded).max(MAX_CIDS)
const written = z.object({ index: count })

export const erasureMethods = {
  begin: unary('Erasures.begin', 'member', { request: denialRequest, roots, after }, written),
  addBlocks: unary('Erasures.addBlocks', 'member', { cid, blocks, after }, written),
  end: unary(
    'Erasures.end',
    'member',
    { cid, roots, isComplete: z.boolean(), isRepeat: z.boolean(), shards: roots, after },
    written
  ),
  listed: stream('Erasures.listed', 'member', { cid, after }, { erasedIndex: count, isComplete: z.boolean(), blocks }),
  /** Whether the called peer has completed the erasure of this log index. It answers when that is known, or after a second. */
  progress: unary(
    'Erasures.progress',
    'member',
    { cid, index: count },
    { state: z.enum(['erased', 'working', 'failed']), why: z.string().max(MAX_WHY_LENGTH) }
  )
} as const
