/**
 * Draws a sequence from a seed. A sequence has a few rounds on the same cluster and items. Each round uses only two
 * features, so that deep combinations are likely (Groce et al., "Swarm Testing", 2012).
 */

import { Random } from '../nemesis/random.ts'
import { LAYOUTS, SETTINGS } from './cluster.ts'
import { ENCODINGS, INPUTS, VERSIONS } from './items.ts'
import { BASICS, FEATURES, type Feature, OPERATIONS, PROCEDURES, TREES } from './operations/index.ts'
import { ITEM, PEER } from './operations/operation.ts'
import { type Args, parseScript, type Script, type Step } from './script.ts'

/** So many seeds in a row have the same setup, and can share a cluster. */
export const SEEDS_PER_SETUP = 3
const ROUNDS = 4
/** The steps of a round that follow those of its main feature. Some do not apply, and are skipped. */
const FURTHER_STEPS = 4
/** How often a step takes the item, owner or path of the step before it. Most faults need several steps on the same content. */
const SAME_RATE = 0.75
/** The share of the steps that go over WebDAV, among those that can. Each sequence takes one of these rates. */
const DAV_RATES = [0, 0.3, 0.6, 0.9]
/**
 * Each seed is this much further through the list of features than the one before. An irrational step spreads any run
 * of seeds evenly over the list, whereas independent draws often leave a feature out for minutes. Seven of these steps,
 * which a simulated search takes at once, give the golden ratio.
 */
const STRIDE = (1 + Math.sqrt(5)) / 14

/** A main feature, and one whose operations and options are mixed in. */
type Round = readonly [Feature, Feature]

function drawRounds(seed: number, setup: Args, random: Random): Round[] {
  const features = Object.values(FEATURES).flatMap((each) => Array<Feature>(each.weight?.(setup) ?? 1).fill(each))
  const mains = Array.from({ length: ROUNDS }, (_, at) => (((seed * STRIDE) % 1) + at) / ROUNDS)
  const others = features.filter(({ items }) => items === undefined)
  const rounds = random
    .shuffled(mains)
    .map((it): Round => [features[Math.floor(features.length * it)]!, random.pick(others)])
  // Each step reads the blocks of its item, which takes seconds for a large one.
  const large = rounds.find(([{ items }]) => items)
  return large === undefined ? rounds : [large]
}

function namesOf([main, other]: Round, random: Random): string[] {
  const first = ['add', ...(main.hasTrees || other.hasTrees ? [random.pick(['tree-write', 'tree-cp', 'sync'])] : [])]
  const further = [BASICS, main, other, ...(main.hasTrees ? [TREES] : [])].flatMap(({ operations = [] }) => operations)
  const names = (main.operations ?? ['add', 'gc', 'rm']).filter(() => random.next() < 0.9)
  for (let count = 0; count < FURTHER_STEPS; count++) {
    const name = random.pick(further)
    if (OPERATIONS[name]!.isSlow && names.includes(name)) continue
    names.splice(random.next() < 0.5 ? names.length : random.below(names.length + 1), 0, name)
  }
  return [...first, ...names, ...(random.next() < 0.7 ? ['mend'] : [])]
}

export function draw(seed: number, setup = drawSetup(seed)): Script {
  const random = new Random(Math.imul(seed, 0x85eb_ca6b))
  const rounds = drawRounds(seed, setup, random)
  const hasVersions = rounds.some(([main]) => main.hasVersions)
  const lists = rounds[0]![0].items ?? (hasVersions ? [['a'], ['a', 'ab'], ['a', 'folder']] : undefined)
  const items = lists ? random.pick(lists) : drawItems(random)
  const steps: Step[] = []

  // More peers than the setup has are rarely drawn.
  function choicesOf(name: string, key: string, values: readonly string[], [main]: Round): readonly string[] {
    const last = steps.findLast(({ args }) => args.item !== undefined)?.args.item ?? ''
    const versions = main.hasVersions ? Object.keys(VERSIONS) : []
    const same = key === 'owner' || key === 'path' ? steps.findLast(({ args }) => key in args)?.args[key] : undefined
    if (same !== undefined && random.next() < SAME_RATE) return [same]
    // A swap leads from the last item to another one.
    const isSwap = 'from' in (OPERATIONS[name]!.args ?? {})
    const others = [...items, ...versions].filter((item) => item !== last)
    if (values === ITEM && (key === 'other' || (isSwap && key === 'item')) && others.length > 0) return others
    if (values === ITEM && items.includes(last) && random.next() < SAME_RATE) return [last]
    if (values === ITEM) return name.includes('add') && random.next() < 0.9 ? items : [...items, ...versions]
    if ((values !== PEER && key !== 'copies') || random.next() < 0.1) return values
    return values.filter((value) => Number.parseInt(value, 10) <= Number(setup.peers ?? 1))
  }

  const starts: number[] = []
  for (const round of rounds) {
    starts.push(steps.length)
    const keys = [BASICS, TREES, ...round].flatMap(({ options = [] }) => options)
    const rates = new Map(keys.map((key) => [key, random.pick([0.4, 0.7, 1, 1])]))
    for (const name of namesOf(round, random)) {
      const { args = {}, options = {} } = OPERATIONS[name]!
      const used = Object.entries(options).filter(([key]) => random.next() < (rates.get(key) ?? 0.04))
      const drawn = [...Object.entries(args), ...used]
      const values = drawn.map(([key, of]) => [key, random.pick(choicesOf(name, key, of, round))])
      steps.push({ name, args: Object.fromEntries(values) })
    }
  }
  return [{ name: 'cluster', args: setup }, ...withDav(withProcedures(steps, starts, setup, seed), seed)]
}

/**
 * Like `withDav`, it has random numbers of its own.
 *
 * @param starts - the first step of each round
 */
function withProcedures(steps: readonly Step[], starts: readonly number[], setup: Args, seed: number): Step[] {
  // A sequence with large items has a single round, and is slow enough.
  if (starts.length === 1) return [...steps]
  const random = new Random(Math.imul(seed, 0x1656_67b1))
  const inserted = PROCEDURES.filter(({ rate }) => random.next() < rate(setup)).map(({ script, isLast }) => {
    const at = isLast ? steps.length : random.pick(starts.slice(1))
    // Its steps have the same item and the same peers.
    const shared: Record<string, string | undefined> = {
      item: steps.slice(0, at).findLast(({ args }) => args.item !== undefined)?.args.item ?? 'a'
    }
    const own = parseScript(script).map(({ name, args: given }) => {
      const { args = {}, options = {} } = OPERATIONS[name]!
      const drawn = [...Object.entries(args), ...Object.entries(options).filter(() => random.next() < 0.1)]
      for (const [key, of] of drawn) shared[key] ??= random.pick(of)
      return { name, args: { ...Object.fromEntries(drawn.map(([key]) => [key, shared[key]])), ...given } }
    })
    return { at, own }
  })
  const before = (index: number): Step[] => inserted.flatMap(({ at, own }) => (at === index ? own : []))
  return [...steps.flatMap((step, index) => [...before(index), step]), ...before(steps.length)]
}

/** It has random numbers of its own, so that the other draws do not depend on it. */
function withDav(steps: readonly Step[], seed: number): Step[] {
  const random = new Random(Math.imul(seed, 0x27d4_eb2f))
  const rate = random.pick(DAV_RATES)
  return steps.map(({ name, args }) => {
    const { dav } = OPERATIONS[name]!
    return { name, args: dav && random.next() < rate ? { ...args, dav: random.pick(dav) } : args }
  })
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
