/** `npm run test:seeds -- [--minutes N] [--only A,B]`: gives each kind of random test new seeds, and an equal share of the time. It prints how to replay each failure. */

import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { buildPrograms } from './build-programs.ts'

/** The command for one round. */
const KINDS: Readonly<Record<string, (seed: number) => string>> = {
  raft: (seed) => `npm run test:simulation -- --seed=${seed} --seeds=100`,
  driver: (seed) => `npm run test:simulation -- --full --seed=${seed} --seeds=20`,
  service: (seed) => `QUORATE_SEED=${seed} QUORATE_SEEDS=20 npm test -- group-commit.scaled starts.scaled kills.sim`,
  model: (seed) => `npm run test:model -- --seed ${seed} --minutes 0 --shrink-minutes 0`,
  history: (seed) => `npm run test:history -- --seed ${seed} --minutes 0.25`,
  kubo: (seed) => `QUORATE_SEED=${seed} npm test -- kubo/commands kubo/files kubo-sites`,
  properties: (seed) => `QUORATE_SEED=${seed} npm test -- $(git grep -l "from 'fast-check'" -- '*.test.ts')`
}
/** Of the output of a failed round. */
const SHOWN_LINES = 60

function refuse(message: string): never {
  console.error(message)
  process.exit(2)
}

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '10' }, only: { type: 'string' } } })
if (!/^\d+(\.\d+)?$/.test(values.minutes)) refuse(`--minutes must be a number, not "${values.minutes}"`)
const kinds = (values.only?.split(',') ?? Object.keys(KINDS)).map((name) => {
  if (!Object.hasOwn(KINDS, name)) refuse(`There is no kind "${name}". Choose from ${Object.keys(KINDS).join(', ')}`)
  return { name, rounds: 0, ms: 0 }
})

buildPrograms()
const endMs = performance.now() + 60_000 * Number(values.minutes)
const failed: string[] = []
while (performance.now() < endMs || kinds.some(({ rounds }) => rounds === 0)) {
  const kind = kinds.reduce((least, other) => (other.ms < least.ms ? other : least))
  const command = KINDS[kind.name]!(randomInt(2 ** 30))
  console.log(command)
  const startMs = performance.now()
  const { status, stdout } = spawnSync(`{ ${command}; } 2>&1`, { shell: true, encoding: 'utf8', maxBuffer: 2 ** 28 })
  kind.rounds++
  kind.ms += performance.now() - startMs
  if (status === 0) continue
  failed.push(command)
  console.log(`${stdout.split('\n').slice(-SHOWN_LINES).join('\n')}\nThis round has failed.`)
}
for (const { name, rounds, ms } of kinds) console.log(`${name}: ${rounds} rounds in ${Math.round(ms / 1000)} s`)
console.log(failed.length === 0 ? 'No round has failed.' : `Replay the failed rounds with:\n${failed.join('\n')}`)
process.exitCode = failed.length === 0 ? 0 : 1
