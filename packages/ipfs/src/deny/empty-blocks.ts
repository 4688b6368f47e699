/** Identifies the empty blocks, which are exempt from the rules of denylist files. */

import type { CID } from 'multiformats/cid'
import { blockKey, parseCid } from '../dag/cids.ts'

/**
 * The CIDs of the empty folder, the empty file, the empty block and the empty documents. Countless unrelated sites
 * contain them, and Kubo also ignores rules for them.
 */
const EMPTY_CIDS = [
  'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn',
  'bafyaabakaieac',
  'QmbFMke1KXqnYyBBWxB74N4c5SBnJMVAiMNRcGu6x1AwQH',
  'bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku',
  'bafkqaaa',
  'bafyreigbtj4x7ip5legnfznufuopl4sg4knzc2cof6duas4b3q2fy6swua',
  'baguqeeraiqjw7i2vwntyuekgvulpp2det2kpwt6cd7tx5ayqybqpmhfk76fa'
]
let emptyKeys: ReadonlySet<string> | undefined

export function isEmptyBlock(cid: CID): boolean {
  emptyKeys ??= new Set(EMPTY_CIDS.map((empty) => blockKey(parseCid(empty))))
  return emptyKeys.has(blockKey(cid))
}
