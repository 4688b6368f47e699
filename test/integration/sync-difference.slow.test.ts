/** The peer's check of what `sync` sends, which must refuse a hostile difference. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ApiError, type BlockFrame, textFrame } from '@quorate/client'
import { parseCid } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { Difference } from '../../packages/service/src/content/upload/difference.ts'
import { Destination, seeded } from './sync-destination.ts'

describe('the check of a difference', () => {
  const note = (json: object) => textFrame(JSON.stringify(json))
  const open = (cid: string): BlockFrame => ({ cid: parseCid(cid).bytes, bytes: undefined })

  async function framesOf(files: Record<string, string>) {
    const sender = new Destination()
    for (const [path, content] of Object.entries(files)) sender.write(path, content)
    const { cid: root } = await sender.sync()
    const frames = sender.sent.map((cid) => ({ cid: parseCid(cid).bytes, bytes: sender.blocks.get(cid)! }))
    return { sender, root, frames, end: note({ root }) }
  }

  it('refuses a link to other content in the same way whether or not it is stored, and reads nothing', async () => {
    const { sender, root, frames, end } = await framesOf({ secret: 'of somebody else' })
    const [leaf, folder] = frames as [BlockFrame, BlockFrame]
    const asRaw = { ...folder, cid: CID.createV1(0x55, parseCid(root).multihash).bytes }
    const hostile = [[folder, end], [end], [open(root), folder, end], [leaf, open(sender.sent[0]!)], [asRaw, end]]
    for (const body of hostile) {
      const answers = await Array.fromAsync([sender, new Destination()], async (peer) => {
        peer.read = []
        const error = await peer.store(undefined, body).catch((error: unknown) => error)
        assert.ok(error instanceof ApiError)
        return [error.code, error.message, peer.read]
      })
      assert.deepEqual(answers[0], answers[1])
      assert.deepEqual([answers[0]![0], answers[0]![2]], ['forbidden', []])
    }
    await assert.rejects(sender.differenceOf(undefined, [{ ...leaf, bytes: new Uint8Array() }]).open(), {
      code: 'forbidden'
    })
  })

  it('refuses false, repeated and unreachable blocks, and a body without an end', async () => {
    const { frames, end } = await framesOf({ a: 'one' })
    const [leaf, folder] = frames as [BlockFrame, BlockFrame]
    const [stray] = (await framesOf({ b: 'two' })).frames as [BlockFrame]
    const cases = new Map<RegExp, BlockFrame[]>([
      [/do not hash/, [{ ...leaf, bytes: stray.bytes }, folder, end]],
      [/sent twice/, [leaf, leaf, folder, end]],
      [/does not reach 1 /, [stray, leaf, folder, end]],
      [/ends without/, [leaf, folder]],
      [/follows the text frame/, [leaf, folder, end, stray]],
      [/first frame/, [leaf, note({ parts: [] }), folder, end]],
      [/not a CID/, [{ ...leaf, cid: Uint8Array.of(9) }]],
      [/text frame/, [textFrame('{')]]
    ])
    for (const [message, body] of cases)
      await assert.rejects(new Destination().store(undefined, body), { code: 'bad-request', message })
  })

  it('accepts a damaged list of frames only if its root is complete', async () => {
    const { frames, end } = await framesOf({ 'a/b': 'x'.repeat(5000), 'a/c': 'y', d: 'z' })
    const { below } = seeded('damage')
    const peer = new Destination()
    let refused = 0
    for (let round = 0; round < 200; round++) {
      const body = [...frames, end]
      const taken = body.splice(below(body.length), 1)[0]!
      if (below(3) > 0) body.splice(below(body.length), 0, below(4) > 0 ? taken : { ...taken, bytes: undefined })
      peer.blocks.clear()
      const outcome = await peer.store(undefined, body).catch((error: unknown) => error)
      if (outcome instanceof Difference) assert.equal(peer.reachable([outcome.root]).size, peer.blocks.size)
      else if (outcome instanceof ApiError) refused++
      else throw outcome
    }
    assert.ok(refused > 0 && refused < 200)
  })

  it('reads each spooled block once, and only those of the sender', async () => {
    const { sender, root, frames } = await framesOf({ a: 'no frames' })
    const [spooled, leaf] = [note({ spooled: true }), { ...frames[0]!, bytes: undefined }]
    await assert.rejects(sender.store(undefined, [spooled, leaf]), { code: 'forbidden' })
    await assert.rejects(sender.store(root, [open(root), spooled, leaf]), /is not the spooled block number 0/)
  })

  it('does not return the content of a file', async () => {
    const { sender, root, frames } = await framesOf({ a: 'private' })
    const answers = await sender
      .differenceOf(root, [open(root), { cid: frames[0]!.cid, bytes: new Uint8Array() }])
      .open()
    assert.deepEqual(
      answers.map(({ bytes }) => bytes?.length),
      [0]
    )
  })
})
