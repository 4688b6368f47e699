/** Encodes the list of denied content for a backup. The list is sent as extra lines of `/backup/series`. */

import { backupLimits } from './backup-codec.ts'
import { type Denial, denialCodec } from './denial-codec.ts'
import { encodeJson } from './json.ts'
import * as s from './shape.ts'

/** The `version` of a line of denials. Backups store it. */
const VERSION = 'denied content'
const savedCodec = s.object('line', { version: s.oneOf([VERSION]), denials: s.list(denialCodec) })
/**
 * Maximum size of the denials in one line. It is half of the request limit, to leave room for what a peer adds to the
 * line.
 */
const LINE_BYTES = backupLimits.seriesBytes / 2

/** Whether a line of `/backup/series` contains denials. */
export const isDenialsLine = (line: unknown): boolean => typeof line === 'object' && line !== null && 'denials' in line

/**
 * Decodes the denials in a line for which `isDenialsLine` is true.
 *
 * @throws {DecodeError} if the line is invalid
 */
export const denialsOfLine = (line: unknown): readonly Denial[] => savedCodec.decode(line).denials

interface Line {
  readonly version: string
  readonly denials: unknown[]
}

/** Packs denials into as few lines as possible, each small enough for one restore request. */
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
