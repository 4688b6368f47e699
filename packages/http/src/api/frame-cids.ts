/** Decodes the CIDs in the block frames of a request. */

import { BadRequestError } from '@quorate/client/api'
import { unpackCid } from '@quorate/ipfs/dag'

const VERSION_0_BYTES = 34

/** Decodes the CID of a frame. @throws {BadRequestError} */
export function readCid<T>(bytes: Uint8Array, decode: (bytes: Uint8Array) => T): T {
  try {
    return decode(bytes)
  } catch (cause) {
    const hex = Buffer.from(bytes.subarray(0, 40)).toString('hex')
    throw new BadRequestError(`a frame has the bytes "${hex}", which are not a CID`, { cause })
  }
}

/** Decodes the CID of a block that arrives in a frame. @throws {BadRequestError} */
export function cidOfFrame(binary: Uint8Array): {
  readonly cid: ReturnType<typeof unpackCid>
  readonly packedCid: string
} {
  const packedCid = String.fromCharCode.apply(undefined, binary as never)
  return readCid(binary, () => {
    const cid = unpackCid(packedCid)
    // A longer one cannot be right, and writing it in base 58 would take milliseconds.
    if (cid.version === 0 && binary.length > VERSION_0_BYTES) throw new Error('it is too long')
    return { cid, packedCid }
  })
}
