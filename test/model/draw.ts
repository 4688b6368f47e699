/**
 * Draws a sequence from a seed. Each seed first chooses a few features and items, and then uses only those, so that deep combinations are likely
 * (Groce et al., "Swarm Testing", 2012).
 */

import { Random } from '../nemesis/random.ts'
import { LAYOUTS, SETTINGS } from './cluster.ts'
import { ENCODINGS, INPUTS, VERSIONS } from './items.ts'
import { BASICS, FEATURES, type Feature, OPERATIONS, TOGETHER, TREE_FEATURES, TREES } from './operations/index.ts'
import { ITEM, PEER } from './operations/operation.ts'
import { type Args, parseScript, type Script, type Step } from './script.ts'

/** So many seeds in a row have the same setup, and can share a cluster. */
export const SEEDS_PER_SETUP = 3
/** The shares of the sequences that change trees, and that have requests which travel as a group. */
const [TREE_RATE, TOGETHER_RATE] = [0.5, 0.14]
/** About half of the steps do not apply, and are skipped. */
const STEPS = 45
/** The mean number of steps that take seconds, at most. */
const SLOW_STEPS = 4
/** How often a step takes the item of the step before it. Most faults need several steps on the same content. */
const SAME_ITEM_RATE = 0.4

/**
 * Each seed is this much further through the list of features than the one before, once for each of its features. Irrational steps spread any run of seeds
 * evenly over the list, whereas independent draws often leave a feature out for minutes.
 */
const STRIDES = [(Math.sqrt(5) - 1) / 2, Math.SQRT2 - 1, Math.sqrt(3) - 1]

export function draw(seed: number, setup = drawSetup(seed)): Script {
  const random = new Random(Math.imul(seed, 0x85eb_ca6b))
  const weighted = (all: readonly Feature[]): Feature[] =>
    all.flatMap((each) => Array<Feature>(each.weight?.(setup) ?? 1).fill(each))
  const features = weighted(Object.values(FEATURES))
  const hasTrees = random.next() < TREE_RATE
  const strides = STRIDES.slice(0, random.pick(hasTrees ? [0, 1, 1] : [2, 2, 3]))
  const chosen = [BASICS, ...new Set(strides.map((it) => features[Math.floor(features.length * ((seed * it) % 1))]!))]
  if (hasTrees) chosen.push(TREES, random.pick(weighted(TREE_FEATURES)))
  if (random.next() < TOGETHER_RATE) chosen.push(TOGETHER)
  const hasVersions = chosen.some((feature) => feature.hasVersions)
  const lists =
    chosen.find(({ items }) => items)?.items ?? (hasVersions ? [['a'], ['a', 'ab'], ['a', 'folder']] : undefined)
  const items = lists ? random.pick(lists) : drawItems(random)
  const versions = hasVersions ? Object.keys(VERSIONS) : []
  // Each step reads the blocks of its item, which takes seconds for a large one.
  const stepCount = chosen.some(({ items }) => items) ? STEPS / 3 : STEPS
  const names = ['add', ...chosen.flatMap(({ operations = [] }) => operations).filter(() => random.next() < 0.85)]
  const rates = new Map(
    chosen.flatMap(({ options = [] }) => options).map((key) => [key, random.pick([0.5, 0.8, 1, 1])])
  )

  const slowSteps = (stepCount * names.filter((name) => OPERATIONS[name]!.isSlow).length) / names.length

  const steps: Step[] = []

  // More peers than the setup has are rarely drawn.
  function choicesOf(name: string, key: string, values: readonly string[]): readonly string[] {
    const last = steps.findLast(({ args }) => args.item !== undefined)?.args.item ?? ''
    if (values === ITEM && key === 'item' && items.includes(last) && random.next() < SAME_ITEM_RATE) return [last]
    if (values === ITEM) return name.includes('add') && random.next() < 0.9 ? items : [...items, ...versions]
    if ((values !== PEER && key !== 'copies') || random.next() < 0.1) return values
    return values.filter((value) => Number.parseInt(value, 10) <= Number(setup.peers ?? 1))
  }

  for (let count = 0; count < stepCount; count++) {
    const name = random.pick(names)
    const { args = {}, options = {}, isSlow } = OPERATIONS[name]!
    if (isSlow && random.next() > SLOW_STEPS / slowSteps) continue
    const used = Object.entries(options).filter(([key]) => random.next() < (rates.get(key) ?? 0.04))
    const values = [...Object.entries(args), ...used].map(([key, of]) => [key, random.pick(choicesOf(name, key, of))])
    steps.push({ name, args: Object.fromEntries(values) })
  }
  return [{ name: 'cluster', args: setup }, ...steps]
}

function drawSetup(seed: number): Args {
  const number = Math.floor(seed / SEEDS_PER_SETUP)
  const random = new Random(Math.imul(number, 0x9e37_79b1))
  const layout = parseScript(`cluster ${LAYOUTS[number % LAYOUTS.length]}`)[0]!.args
  const values = Object.entries(SETTINGS).map(([key, of]) => [key, random.pick(of)])
  return { ...layout, ...Object.fromEntries(values.filter(([, value]) => value !== undefined)) }
}

function drawItems(random: Random): string[] {
  const other = `:${random.pick(Object.keys(ENCODINGS).filter((name) => name !== 'fine'))}`
  const encodings = random.pick([[''], [''], [other], ['', other]])
  const inputs = random.next() < 0.5 ? ['a', 'ab'] : random.shuffled(Object.keys(INPUTS)).slice(0, 1 + random.below(3))
  return inputs.flatMap((input) => encodings.map((encoding) => input + encoding)).slice(0, 3)
}
