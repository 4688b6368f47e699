/** Draws sequences of steps, with so few names and contents that paths and CIDs collide often. */

import { Random } from '../nemesis/random.ts'

/**
 * A step is a line of words, such as `mv /a /b`. A step that does not apply is skipped, so any part of a sequence runs.
 * `@3` stands for the fourth path of the tree, and `!3` for the fourth path of its past.
 */
export type Step = string

const HOUR_MS = 3_600_000
const CONTENTS = ['x', 'y', 'z', 'w', '']

/** Returns the steps of a seed. A sequence uses only some kinds of steps, so that rare combinations become common. */
export function drawSteps(seed: number): Step[] {
  const random = new Random(seed)
  const names = ['a', 'b', 'ab'].slice(0, 2 + random.below(2))
  const pathOf = (depth: number): string => `/${Array.from({ length: depth }, () => random.pick(names)).join('/')}`
  const depths = random.pick([
    [1, 2],
    [1, 2, 2],
    [1, 2, 2, 3]
  ])
  const path = (): string => pathOf(random.pick(depths))
  const existing = (): string => `@${random.below(100)}`
  const top = (): string => random.pick(['/', path(), `!${random.below(100)}`, `!${random.below(100)}`])
  let fresh = 0
  const freshShare = random.next()
  const content = (): string => (random.next() < freshShare / 2 ? `(${fresh++})` : random.pick(CONTENTS))
  const folders = [random.pick(['/', '/a', '/a', '/a']), pathOf(1 + random.below(2))]
  const change = (): string => `${pathOf(random.pick([1, 1, 2]))}=${random.below(4) === 0 ? '-' : content()}`
  const isDefault = random.below(3) > 0
  const kinds: Record<string, () => string> = {
    write: () => `${random.pick([path, path, existing])()} ${content()}`,
    append: existing,
    mkdir: path,
    rm: existing,
    mv: () => `${existing()} ${path()}`,
    cp: () => `${existing()} ${path()}`,
    sync: () =>
      `${random.pick([folders[0], ...folders])} ${Array.from({ length: 1 + random.below(3) }, change).join(' ')}`,
    restore: () => `${top()} ${random.pick(['newest', random.below(8)])} ${random.below(3) === 0 ? path() : ''}`,
    undo: () => `${top()} ${random.pick(['all', random.below(8), random.below(8)])} ${random.pick(['', 'force'])}`,
    purge: top,
    erase: () => random.pick(CONTENTS.slice(0, -1)),
    share: existing,
    keep: () => (random.below(3) === 0 ? 'default' : String(random.pick([0, 0, 1, 8, 8, 80, 720]) * HOUR_MS)),
    wait: () => String(random.pick(isDefault ? [2, 20, 100, 100, 400, 700] : [0.5, 2, 7, 20]) * HOUR_MS),
    // A file has one to a few bytes, and a folder about 50 for each entry.
    free: () =>
      random.below(4) === 0 ? `0 ${1 + random.below(4)}` : String(1 + random.below(random.pick([3, 3, 100, 600])))
  }
  const weights: Record<string, number> = {
    write: 3,
    sync: 4,
    rm: 3,
    purge: 3,
    mv: 3,
    cp: 2,
    append: 2,
    restore: 2,
    undo: 2,
    free: 2
  }
  const chosen = Object.keys(kinds).filter((kind) => random.below(5) < (kind in weights ? 4 : 2))
  const pool = ['write', ...chosen.flatMap((kind) => Array<string>(weights[kind] ?? 1).fill(kind))]
  const stepOf = (kind = random.pick(pool)): Step => `${kind} ${kinds[kind]!()}`.trim()
  const some = (most: number): Step[] => Array.from({ length: 1 + random.below(most) }, () => stepOf())
  const steps = [`limits ${random.below(3) === 0 ? random.below(1000) : 'default'}`]
  steps.push(`keep ${isDefault ? 'default' : 8 * HOUR_MS}`, stepOf(random.pick(['sync', 'write'])), stepOf('write'))
  for (let rounds = 1 + random.below(2); rounds > 0; rounds--)
    steps.push(
      ...some(8),
      'stop',
      ...some(10),
      stepOf('purge'),
      ...some(2),
      // Without a change of its files, the current version of a tree cannot be lost.
      'mkdir /lost',
      `rollback ${random.pick(['keep', 'drop'])}`
    )
  return [...steps, ...some(3)]
}
