import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { blockKey, parseCid } from '../../../src/dag/cids.ts'
import { DiscreetReads } from '../../../src/embedded/exchange/discreet-reads.ts'
import type { Label } from '../../../src/embedded/store/block-labels.ts'
import { randomBlock } from '../../blocks.ts'

it('asks strangers only with consent, never for a lost private block, and labels what they send', async () => {
  const [outside, secret, lost] = [0, 1, 2].map(() => parseCid(randomBlock().cid))
  const labels = new Map<string, Label>([[blockKey(lost!), 'lost']])
  const asked: string[] = []
  const reads = new DiscreetReads({
    labels: { get: (key) => labels.get(key), add: (key, label) => void labels.set(key, label) },
    mayReveal: async (cid) => !cid.equals(secret),
    askSources: (cid) => void asked.push(`sources ${cid}`)
  })
  const ask = reads.guarded((cid) => void asked.push(`strangers ${cid}`))
  const ended = new AbortController()
  const asking = [outside!, secret!, lost!].map((cid) => ask(cid, ended.signal))
  await turn()
  reads.onBlock(outside!)
  reads.onBlock(secret!)
  ended.abort()
  await Promise.all(asking)
  assert.deepEqual(new Set(asked), new Set([`strangers ${outside}`, `sources ${secret}`, `sources ${lost}`]))
  assert.deepEqual([labels.get(blockKey(outside!)), labels.get(blockKey(secret!))], ['foreign', undefined])
})
