/**
 * Divides the stored CAR files into parts for incremental verification. The checksum in a file's name gives the file a
 * fixed position on a circle that runs from 0 to 1, and a part is an arc of that circle. This module does no I/O.
 */

export interface Part {
  /** The start of the arc: `0 <= from < 1`. */
  readonly from: number
  /** The length of the arc, which wraps around from 1 to 0. An arc of length 1 or more includes every file. */
  readonly share: number
}

const DIGITS = 8
const POSITIONS = 16 ** DIGITS

/** Returns the position at which this part ends and the next part begins. */
export const endOf = ({ from, share }: Part): number => (from + Math.min(share, 1)) % 1

/**
 * Returns whether a CAR file belongs to the part. Both ends of the arc are rounded outwards, so that no file falls
 * between two parts.
 */
export function isInPart(carPath: string, { from, share }: Part): boolean {
  const position = Number.parseInt(carPath.slice('blocks/'.length).slice(0, DIGITS), 16)
  const first = Math.floor(from * POSITIONS)
  return (position - first + POSITIONS) % POSITIONS < Math.ceil((from + share) * POSITIONS) - first
}
