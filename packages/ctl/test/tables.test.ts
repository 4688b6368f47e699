/** The tables that a terminal gets instead of the classic lines. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Io } from '../src/io.ts'
import { printTable, type Table } from '../src/table.ts'
import { widthOf, wrap } from '../src/text-width.ts'
import { cid, FakePeer, json, otherCid, peerA, pinText, run, statusText, stream } from './harness.ts'

const pins = [
  pinText({ timestampMs: 0 }),
  pinText({ cid: otherCid, name: '写真\x1b[2J', replicationFactorMin: -1, replicationFactorMax: -1, timestampMs: 0 })
]

describe('in a terminal', () => {
  it('pin ls prints a table with whole CIDs, aligned wide characters and escaped control characters', async () => {
    await using peer = await FakePeer.start({ 'GET /allocations': stream(pins) })
    assert.deepEqual((await run(peer, ['pin', 'ls'], { tty: true })).out.split('\n'), [
      `${'CID'.padEnd(59)}  NAME         COPIES`,
      `${cid.padEnd(59)}  docs         2-3`,
      `${otherCid}  写真\\x1b[2J  all`,
      ''
    ])
  })

  it('the option and the variable choose the style, and JSON stays JSON', async () => {
    await using peer = await FakePeer.start({ 'GET /allocations': stream(pins) })
    const out = async (words: string, tty: boolean, style = '') =>
      (await run(peer, `pin ls ${words}`.trim().split(' '), { tty, env: { QUORATE_STYLE: style } })).out
    const [classic, table] = [await out('', false), await out('', true)]
    assert.match(classic, /Repl\. Factor: -1/)
    assert.equal(await out('--style classic', true, 'table'), classic)
    assert.equal(await out('', true, 'classic'), classic)
    assert.equal(await out('--style table', false), table)
    assert.equal(await out('', false, 'table'), table)
    assert.equal(await out('--enc json', true, 'table'), await out('--enc json', false))
    assert.match((await run(peer, ['pin', 'ls'], { env: { QUORATE_STYLE: 'x' } })).err, /QUORATE_STYLE .* not "x"/)
    assert.equal((await run(peer, ['pin', 'ls', '--style=table', '--enc=json'])).code, 1)
  })

  it('status shows the worst state of a pin, and the reason', async () => {
    const status = statusText('pinned', 'pin_error', 'disk full')
    await using peer = await FakePeer.start({ 'GET /pins': stream([status]), [`GET /pins/${cid}`]: json(status) })
    assert.match(
      (await run(peer, ['status'], { tty: true })).out,
      /docs +PIN_ERROR +1\/2\n +beta: PIN_ERROR\. disk full\n$/
    )
    assert.match(
      (await run(peer, ['status', cid], { tty: true })).out,
      /\nalpha +PINNED .*\nbeta +PIN_ERROR .* 2\n +disk full\n$/
    )
  })

  it('one pin is shown with its peers', async () => {
    await using peer = await FakePeer.start({ [`GET /allocations/${cid}`]: json(pinText()) })
    assert.match((await run(peer, ['pin', 'ls', cid], { tty: true })).out, new RegExp(`^Peers: +${peerA}$`, 'm'))
  })

  it('the rows before an error are printed, and the exit code is that of the error', async () => {
    await using peer = await FakePeer.start({ 'GET /allocations': stream(pins, 'lost') })
    const { code, out } = await run(peer, ['pin', 'ls'], { tty: true })
    assert.equal(code, 2)
    assert.match(out, / all\nAn error occurred/)
  })
})

describe('a table', () => {
  const table: Table<string> = {
    columns: [
      { title: 'CID', cell: () => otherCid },
      { title: 'NAME', cell: (name) => name, fit: 'wrapped' },
      { title: 'COPIES', cell: () => '3' },
      { title: 'ADDED', cell: () => '3 days ago', fit: 'optional' }
    ]
  }
  const terminal = (columns: number, write: (text: string) => unknown) =>
    ({ columns, stdoutIsTty: true, writeOut: async (text: string) => void write(text) }) as Io

  it('fits every width, and loses nothing of a CID or a name', async () => {
    for (let columns = 20; columns <= 160; columns++) {
      let out = ''
      await printTable(
        terminal(columns, (text) => (out += text)),
        table,
        ['写'.repeat(70), 'a b 👩‍👩‍👧 e\u0301']
      )
      assert.equal(out.split(otherCid).length, 3)
      assert.equal(out.split('写').length, 71)
      for (const line of out.split('\n'))
        assert.ok(line === otherCid || widthOf(line) <= columns, `${columns}: ${line}`)
    }
    assert.equal(widthOf('写a👩‍👩‍👧e\u0301'), 6)
    assert.deepEqual(wrap(`copy of ${cid}`, 16), ['copy of', cid])
  })

  it('is printed while its rows arrive, whether they come quickly or slowly', async () => {
    let lines = 0
    const shown = Promise.withResolvers<void>()
    async function* rows(): AsyncGenerator<string> {
      yield 'row'
      await shown.promise
      for (let sent = 1; sent < 5000; sent++) {
        assert.ok(sent - lines <= 500)
        yield 'row'
      }
    }
    const io = terminal(100, (text) => {
      lines += text.split('\n').length - 1
      shown.resolve()
    })
    await printTable(io, table, rows())
    assert.equal(lines, 5001)
  })
})
