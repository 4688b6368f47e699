/** The parts of the model test that need no daemon. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { draw } from './draw.ts'
import { OPERATIONS } from './operations/index.ts'
import { formatScript, parseScript, type Script } from './script.ts'
import { shrink } from './shrink.ts'
import { Pairs } from './simulated/pairs.ts'

const scripts = Array.from({ length: 3000 }, (_, seed) => draw(seed))

it('draws every operation with each of its options', () => {
  const steps = scripts.flat()
  for (const [name, { options = {}, dav = [] }] of Object.entries(OPERATIONS)) {
    const drawn = steps.filter((step) => step.name === name)
    assert.ok(drawn.length > 0, `no feature has ${name}`)
    for (const key of Object.keys(options))
      assert.ok(
        drawn.some(({ args }) => key in args),
        `${name} never has ${key}`
      )
    assert.deepEqual(new Set(drawn.flatMap(({ args }) => args.dav ?? [])), new Set(dav), `the option dav of ${name}`)
  }
})

it('gives four of five sequences several peers, and often takes trees through their rare steps there', () => {
  const several = scripts.map(formatScript).filter((script) => /^[^;]* peers=/.test(script))
  const shareOf = (pattern: RegExp): number => several.filter((script) => pattern.test(script)).length / scripts.length
  assert.ok(shareOf(/./) >= 0.8)
  for (const pattern of [/; sync .*; sync .*; tree-history [^;]*purge/, /; tree-rollback/, /; share [^;]*copies=2/])
    assert.ok(shareOf(pattern) > 0.04, `${shareOf(pattern)} of the sequences match ${pattern}`)
})

it('often drains beside a writer, and often recovers a server that is behind', () => {
  for (const pattern of [/; drain [^;]*writer/, /; recover-behind/]) {
    const share = scripts.filter((script) => pattern.test(formatScript(script))).length / scripts.length
    assert.ok(share > 0.3, `${share} of the sequences match ${pattern}`)
  }
})

it('names the pairs of operation and fault that no sequence has had', () => {
  const pairs = new Pairs()
  pairs.add(parseScript('cluster; share amid=stalled-disk under-gc=0; add blackout'))
  const missing = pairs.missing()
  assert.ok(missing.includes('share: blackout'))
  assert.match(missing.find((line) => line.startsWith('add:'))!, /^(?!.*blackout).* kill/)
})

it('draws the same script from the same seed, and reads it back from its text', () => {
  for (const [seed, script] of scripts.entries()) assert.deepEqual(parseScript(formatScript(draw(seed))), script)
})

it('shrinks a failure to the steps and options that it needs', async () => {
  const run = async (script: Script) => {
    const hasFailed = /add item=a[^;]* shard.*; rm item=a/.test(formatScript(script))
    return { verdict: hasFailed ? 'lost' : 'passed', message: '', script, logs: '' }
  }
  const long =
    'cluster peers=3; gc; add item=ab; add item=a at=2 shard; restart kill; gc; rm item=a at=1; add item=a; gc'
  const { script } = await shrink({ run }, await run(parseScript(long)), Infinity)
  assert.equal(formatScript(script), 'cluster; add item=a shard; rm item=a')
})
