import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import { parseCid } from '@quorate/ipfs/dag'
import { blockOf } from '../../../src/content/upload/car-parts.ts'
import { type RestorePinsComponents, restorePins } from '../../../src/features/backups/restore-pins.ts'
import { lineOf } from '../../../src/features/backups/saved-pins.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { openServer } from '../../pins/single-server.ts'
import { testPin } from '../../state/fixtures.ts'

const block = blockOf('content')
const pin = testPin(1, { cid: block.cid, allocations: [], replicationFactorMin: -1, replicationFactorMax: -1 })
const hidden = { ...pin, private: true }

interface World {
  readonly existing?: Pin
  readonly usesKubo?: boolean
  readonly whyNotPrivate?: string
  readonly statesPrivacy?: boolean
}

/** Returns how the block was stored, and the note on the pin. */
async function restore(saved: Pin, world: World, signal: AbortSignal): Promise<readonly [string, string]> {
  const { existing, usesKubo, whyNotPrivate, statesPrivacy = true } = world
  let stored = 'nowhere'
  const connector = {
    embedded: usesKubo ? undefined : {},
    getBlock: async () => block.bytes,
    async putBlocks(blocks: AsyncIterable<unknown>, { isPublic }: { isPublic: boolean }) {
      await Array.fromAsync(blocks)
      stored = isPublic ? 'public' : 'private'
      return { release() {} }
    }
  }
  const parts = {
    backupState: {
      pins: async () => [existing],
      preparePrivacy: async () => (whyNotPrivate === undefined ? [] : [whyNotPrivate]),
      restorePins: async (pins: Pin[]) => pins.map((pin) => ({ pin, isNew: true }))
    },
    pins: { get: async () => existing },
    members: { list: () => [] },
    manyCopies: { wait: async (pins: Pin[]) => pins.map((pin) => ({ pin, copies: 1, wanted: 1 })) },
    connector,
    denyList: { get: () => ({ block: () => 'allowed' }) }
  } as unknown as RestorePinsComponents
  const blocks = ReadableStream.from([{ cid: parseCid(block.cid), bytes: block.bytes }])
  const request = { lines: [lineOf(encodePin(saved))], blocks }
  const [result] = await restorePins(
    parts,
    request,
    { allowIncomplete: false, statesPrivacy, withShares: false },
    signal
  )
  return [stored, result!.note]
}

it('stores the blocks of a restore as public only if their pin will be', async ({ signal }) => {
  const cases: readonly (readonly [Pin, World, string, RegExp])[] = [
    [pin, {}, 'public', /^$/],
    [pin, { usesKubo: true }, 'public', /^$/],
    [pin, { existing: hidden }, 'private', /^$/],
    [hidden, {}, 'private', /^$/],
    [hidden, { existing: pin }, 'public', /^$/],
    [hidden, { usesKubo: true }, 'nowhere', /this peer uses Kubo/],
    [hidden, { whyNotPrivate: 'a server is old' }, 'nowhere', /a server is old/],
    [pin, { statesPrivacy: false }, 'private', /use the quorate-ctl of this release/],
    [pin, { statesPrivacy: false, whyNotPrivate: 'a server is old' }, 'public', /^$/]
  ]
  for (const [at, [saved, world, stored, note]] of cases.entries()) {
    const result = await restore(saved, world, signal)
    assert.equal(result[0], stored, `case ${at}`)
    assert.match(result[1], note, `case ${at}`)
  }
})

it('commits no private pin of a backup, an export or a mirror below its feature level', async (t) => {
  const { backups, privacy, log } = await openServer(t)
  await assert.rejects(backups.restorePins([hidden], { signal: t.signal }), { name: 'FeatureOffError' })
  await assert.rejects(privacy.admit(hidden.cid, hidden, {}), { name: 'FeatureOffError' })
  assert.equal(await privacy.admit(pin.cid, pin, {}), pin)
  assert.deepEqual(log, [])
})
