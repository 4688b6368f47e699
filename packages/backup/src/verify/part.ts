/** Divides the CAR files of a target into parts. The name of a file gives it a fixed position on a circle from 0 to 1, and a part is an arc. Pure. */

export interface Part {
  /** `0 <= from < 1` */
  readonly from: number
  /** The length of the arc, which continues at 0 after 1. From 1 on, it has every file. */
  readonly share: number
}

const DIGITS = 8
const POSITIONS = 16 ** DIGITS

/** Where the next part begins. */
export const endOf = ({ from, share }: Part): number => (from + Math.min(share, 1)) % 1

/** Both ends are rounded outwards, so that no file falls between two parts. */
export function isInPart(carPath: string, { from, share }: Part): boolean {
  const position = Number.parseInt(carPath.slice('blocks/'.length).slice(0, DIGITS), 16)
  const first = Math.floor(from * POSITIONS)
  return (position - first + POSITIONS) % POSITIONS < Math.ceil((from + share) * POSITIONS) - first
}
