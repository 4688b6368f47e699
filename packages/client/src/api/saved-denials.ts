/**
 * The list of denied content in a backup. It travels among the lines of `/backup/series`, because older releases save and restore those lines without
 * reading them, and so cannot drop the list.
 */

import { backupLimits } from './backup-codec.ts'
import { type Denial, denialCodec } from './denial-codec.ts'
import { encodeJson } from './json.ts'
import * as s from './shape.ts'

/** An older release quotes this when it refuses the line. */
const VERSION = 'denied content'
const savedCodec = s.object('line', { version: s.oneOf([VERSION]), denials: s.list(denialCodec) })
/** Leaves room for what a peer adds to a line. */
const LINE_BYTES = backupLimits.seriesBytes / 2

export const isDenialsLine = (line: unknown): boolean => typeof line === 'object' && line !== null && 'denials' in line

/** @throws {DecodeError} */
export const denialsOfLine = (line: unknown): readonly Denial[] => savedCodec.decode(line).denials

interface Line {
  readonly version: string
  readonly denials: unknown[]
}

/** As few lines as fit into the requests of a restore. */
export function linesOfDenials(denials: Iterable<Denial>): Line[] {
  const lines: Line[] = []
  const encoder = new TextEncoder()
  let bytes = LINE_BYTES
  for (const denial of denials) {
    const json = encodeJson(denialCodec.encode(denial))
    const more = encoder.encode(json).length + 1
    if (bytes + more > LINE_BYTES) {
      lines.push({ version: VERSION, denials: [] })
      bytes = 0
    }
    lines.at(-1)!.denials.push(JSON.parse(json))
    bytes += more
  }
  return lines
}
