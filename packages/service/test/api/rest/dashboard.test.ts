import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defaultPinSearch, type Pin, type PinSearch } from '@quorate/client/api'
import { pinsByDate } from '../../../src/api/dashboard/pins-by-date.ts'
import { ApiServer, examplePin } from './api-server.ts'

const gzip = { headers: { 'accept-encoding': 'gzip' } }

it('serves a web page of at most 105 KB that loads only its own files', async () => {
  await using server = await ApiServer.start()
  const page = await server.ask('GET', '/ui/', gzip)
  assert.match(String(page.headers['content-security-policy']), /^default-src 'none'; script-src 'self';/)
  const files = [...page.body.matchAll(/(?:src|href)="([^"#]+)"/g)].map(([, name]) => name!)
  assert.deepEqual(files.sort(), ['chunk.js', 'icon.svg', 'main.js', 'style.css'])
  let bytes = page.body.length
  for (const name of files) {
    const { status, headers } = await server.ask('GET', `/ui/${name}`, gzip)
    assert.equal(status, 200)
    assert.equal(headers['content-encoding'], 'gzip')
    bytes += Number(headers['content-length'])
  }
  assert.ok(bytes <= 105_000, `the page has ${bytes} bytes`)

  // The overview also loads the chart library. Some other pages are loaded only when they are shown.
  const code = (await server.ask('GET', '/ui/main.js')).body + (await server.ask('GET', '/ui/chunk.js')).body
  const later = [...code.matchAll(/import\("\.\/([^"]+)"\)/g)]
  assert.deepEqual(later.map(([, name]) => name).sort(), ['later-pages.js', 'uPlot.esm.js'])
  const { status, headers } = await server.ask('GET', '/ui/uPlot.esm.js', gzip)
  assert.equal(status, 200)
  bytes += Number(headers['content-length'])
  assert.ok(bytes <= 112_000, `the page has ${bytes} bytes with its charts`)
})

it('lists all pins by date exactly once, also if dates repeat and pins are large', async () => {
  const all = Array.from(
    { length: 300 },
    (_, at): Pin => ({
      ...examplePin,
      cid: `c${1000 + at}`,
      timestampMs: ((at * 7919) % 41) * 1000,
      name: 'x'.repeat(at % 9 === 0 ? 60_000 : 1)
    })
  )
  const searchPins = async ({ after = '' }: PinSearch) => {
    const pins = all.filter(({ cid }) => cid > after).slice(0, 17)
    return { pins, next: pins.at(-1)?.cid }
  }
  for (const isNewestFirst of [true, false])
    for (const limit of [1, 7, 1000]) {
      const listed: Pin[] = []
      let after: string | undefined
      do {
        const search = { ...defaultPinSearch, limit, after, afterMs: listed.at(-1)?.timestampMs ?? 0, isNewestFirst }
        const { pins, next } = await pinsByDate({ searchPins }, search, new AbortController().signal)
        assert.ok(pins.length <= limit && JSON.stringify(pins).length < 330_000)
        listed.push(...pins)
        after = next
      } while (after !== undefined)
      const sorted = all.toSorted((a, b) => (isNewestFirst ? -1 : 1) * (a.timestampMs - b.timestampMs))
      assert.deepEqual(
        listed.map(({ cid }) => cid),
        sorted.map(({ cid }) => cid)
      )
    }
})

it('refuses an invalid order of pins', async () => {
  await using server = await ApiServer.start()
  for (const query of ['order=size', 'order=newest&after-ms=soon']) {
    const { status, body } = await server.ask('GET', `/ui/pins?${query}`)
    assert.equal(status, 400)
    assert.ok(body.includes(query.split('=').at(-1)!), body)
  }
})

it('serves no web page with ui: false', async () => {
  await using server = await ApiServer.start({}, { ui: false })
  assert.equal((await server.ask('GET', '/ui/')).status, 404)
})
