/**
 * Draws a sequence from a seed. Each seed first chooses a few features and items, and then uses only those, so that deep combinations are likely
 * (Groce et al., "Swarm Testing", 2012).
 */

import { Random } from '../nemesis/random.ts'
import { SETUP } from './cluster.ts'
import { ENCODINGS, INPUTS } from './items.ts'
import { BASICS, FEATURES, type Feature, OPERATIONS } from './operations/index.ts'
import { ITEM, PEER } from './operations/operation.ts'
import type { Args, Script, Step } from './script.ts'

/** So many seeds in a row have the same setup, and can share a cluster. */
const SEEDS_PER_SETUP = 10
/** About half of the steps do not apply, and are skipped. */
const STEPS = 45
/** The mean number of steps that take seconds, at most. */
const SLOW_STEPS = 5

export function draw(seed: number, setup = drawSetup(seed)): Script {
  const random = new Random(Math.imul(seed, 0x85eb_ca6b))
  const items = drawItems(random)

  const features = random.shuffled(
    Object.values(FEATURES).flatMap((each) => Array<Feature>(each.weight?.(setup) ?? 1).fill(each))
  )
  const chosen = [BASICS, ...new Set(features.slice(0, random.pick([2, 3, 3, 4])))]
  const names = ['add', ...chosen.flatMap(({ operations = [] }) => operations).filter(() => random.next() < 0.85)]
  const rates = new Map(
    chosen.flatMap(({ options = [] }) => options).map((key) => [key, random.pick([0.5, 0.8, 1, 1])])
  )

  const slowSteps = (STEPS * names.filter((name) => OPERATIONS[name]!.isSlow).length) / names.length

  // More peers than the setup has are rarely drawn.
  function choicesOf(key: string, values: readonly string[]): readonly string[] {
    if (values === ITEM) return items
    if ((values !== PEER && key !== 'copies') || random.next() < 0.1) return values
    return values.filter((value) => Number.parseInt(value, 10) <= Number(setup.peers ?? 1))
  }

  const steps: Step[] = []
  for (let count = 0; count < STEPS; count++) {
    const name = random.pick(names)
    const { args = {}, options = {}, isSlow } = OPERATIONS[name]!
    if (isSlow && random.next() > SLOW_STEPS / slowSteps) continue
    const used = Object.entries(options).filter(([key]) => random.next() < (rates.get(key) ?? 0.02))
    const values = [...Object.entries(args), ...used].map(([key, of]) => [key, random.pick(choicesOf(key, of))])
    steps.push({ name, args: Object.fromEntries(values) })
  }
  return [{ name: 'cluster', args: setup }, ...steps]
}

function drawSetup(seed: number): Args {
  const random = new Random(Math.imul(Math.floor(seed / SEEDS_PER_SETUP), 0x9e37_79b1))
  const values = Object.entries(SETUP).map(([key, of]) => [key, random.pick(of)])
  return Object.fromEntries(values.filter(([, value]) => value !== undefined))
}

function drawItems(random: Random): string[] {
  const other = `:${random.pick(Object.keys(ENCODINGS))}`
  const encodings = random.pick([[''], [''], [other], ['', other]])
  const inputs = random.next() < 0.5 ? ['a', 'ab'] : random.shuffled(Object.keys(INPUTS)).slice(0, 1 + random.below(3))
  return inputs.flatMap((input) => encodings.map((encoding) => input + encoding)).slice(0, 3)
}
