/** The parts of the model test that need no daemon. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { draw } from './draw.ts'
import { COVERED, GROUPS } from './fixed-seeds.ts'
import { OPERATIONS } from './operations/index.ts'
import { formatScript, parseScript, type Script } from './script.ts'
import { shrink } from './shrink.ts'

const scripts = Array.from({ length: 1500 }, (_, seed) => draw(seed))

it('draws every operation with each of its options', () => {
  const steps = scripts.flat()
  for (const [name, { options = {} }] of Object.entries(OPERATIONS)) {
    const drawn = steps.filter((step) => step.name === name)
    assert.ok(drawn.length > 0, `no feature has ${name}`)
    for (const key of Object.keys(options))
      assert.ok(
        drawn.some(({ args }) => key in args),
        `${name} never has ${key}`
      )
  }
})

it('draws each layout, each route of a replacement and each overlap from the fixed seeds', () => {
  const drawn = GROUPS.flat().map((seed) => formatScript(draw(seed)))
  assert.deepEqual(
    COVERED.filter((pattern) => !drawn.some((script) => pattern.test(script))),
    []
  )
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
