/** Generates random one-line mutations of the code that decides what is kept, acknowledged or deleted. The bugs in `patches.ts` are written by hand instead. */

import { readFileSync } from 'node:fs'
import { Random } from '../../nemesis/random.ts'
import type { Patch } from './patches.ts'

export interface Mutation extends Patch {
  readonly line: number
}

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

/** The manual's list has only the places that delete. These decide what is acknowledged, and what those places keep. */
const FURTHER_FILES = [
  'packages/service/src/content/upload/copies.ts',
  'packages/service/src/pins/copies/await-copies.ts',
  'packages/service/src/pins/tracker/decide.ts',
  'packages/service/src/state/pins/pin-writes.ts',
  'packages/ipfs/src/embedded/store/garbage.ts',
  'packages/ipfs/src/embedded/store/marker.ts',
  'packages/ipfs/src/embedded/store/pack-writer.ts'
]
/** The model test has no Kubo, no schedules of backups and no `get`. */
const UNREACHABLE = /kubo|\/scheduled\/|^packages\/ctl\//

const OPERATORS: readonly (readonly [RegExp, string])[] = [
  [/ === /g, ' !== '],
  [/ !== /g, ' === '],
  [/ &&(?= |$)/g, ' ||'],
  [/ \|\|(?= |$)/g, ' &&'],
  [/ <=? /g, ' > '],
  [/ >=? /g, ' < '],
  [/(?<=[( ])!(?=[a-z(])/g, ''],
  [/\.some\(/g, '.every('],
  [/\.every\(/g, '.some('],
  [/Math\.max\(/g, 'Math.min('],
  [/Math\.min\(/g, 'Math.max('],
  // These leave out a whole statement.
  [/(?<=^ +)(?:await|if \(.*\) (?:return|continue|throw))\b.*[\w)'`]$/g, 'void 0']
]

function mutationsIn(file: string): Mutation[] {
  const source = read(file)
  const lines = source.split('\n')
  const count = (line: string, characters: RegExp): number => line.match(characters)?.length ?? 0
  return lines.flatMap((line, at) => {
    if (/^\s*(?:\/[/*]|\*|import )/.test(line)) return []
    // The text of a patch must be unique, so it may have to begin some lines earlier.
    let before = ''
    for (let first = at - 1; source.split(before + line).length > 2; first--) before = `${lines[first]}\n${before}`
    return OPERATORS.flatMap(([pattern, replacement]) =>
      [...line.matchAll(pattern)].flatMap(({ 0: found, index }) => {
        const isInText = count(line.slice(0, index), /['`]/g) % 2 === 1
        if (isInText || (replacement === 'void 0' && count(found, /[({[]/g) !== count(found, /[)}\]]/g))) return []
        const changed = line.slice(0, index) + replacement + line.slice(index + found.length)
        return [{ file, line: at + 1, text: before + line, replacement: before + changed }]
      })
    )
  })
}

/** Returns all possible mutations in a random order. */
export function drawMutations(seed: number): Mutation[] {
  const listed = read('docs/design/deleting.md').match(/(?<=\.\.\/\.\.\/)packages\/[^)]+\.ts/g)!
  const files = [...new Set([...listed, ...FURTHER_FILES])].filter((file) => !UNREACHABLE.test(file))
  return new Random(seed).shuffled(files.flatMap(mutationsIn))
}
