import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ApiServer } from './api-server.ts'

const gzip = { headers: { 'accept-encoding': 'gzip' } }

it('serves a web page of at most 105 KB that loads only its own files', async () => {
  await using server = await ApiServer.start()
  const page = await server.ask('GET', '/ui/', gzip)
  assert.match(String(page.headers['content-security-policy']), /^default-src 'none'; script-src 'self';/)
  const files = [...page.body.matchAll(/(?:src|href)="([^"#]+)"/g)].map(([, name]) => name!)
  assert.deepEqual(files.sort(), ['icon.svg', 'main.js', 'style.css'])
  let bytes = page.body.length
  for (const name of files) {
    const { status, headers } = await server.ask('GET', `/ui/${name}`, gzip)
    assert.equal(status, 200)
    assert.equal(headers['content-encoding'], 'gzip')
    bytes += Number(headers['content-length'])
  }
  assert.ok(bytes <= 105_000, `the page has ${bytes} bytes`)
})

it('serves no web page with ui: false', async () => {
  await using server = await ApiServer.start({}, { ui: false })
  assert.equal((await server.ask('GET', '/ui/')).status, 404)
})
