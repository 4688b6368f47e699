/** `quorate-service` suggests commands and options, and accepts the same spellings as `quorate-ctl`. */

import assert from 'node:assert/strict'
import { mkdtempDisposable, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { it } from 'node:test'
import { main } from '../../src/cli/main.ts'
import { kuboMultiaddr } from '../../src/node/terminal/kubo-address.ts'

async function run(line: string): Promise<{ code: number; err: string }> {
  const parts: string[] = []
  const io = { env: {}, stdin: new PassThrough(), out: () => {}, err: (text: string) => void parts.push(text) }
  const code = await main(line.split(' '), io, async () => async () => 0)
  return { code, err: parts.join('') }
}

it('suggests a command, a subcommand or an option', async () => {
  for (const [typed, meant] of [
    ['deamon --bootstrap-single', 'quorate-service daemon'],
    ['start', 'quorate-service daemon'],
    ['state exprot', 'quorate-service state export'],
    ['migrate kbuo', 'quorate-service migrate kubo'],
    ['config ste', 'quorate-service config set'],
    ['daemon --retry-jion a', '--retry-join'],
    ['agent -sevrer', '--server'],
    ['init --froce', '--force']
  ] as const) {
    const { code, err } = await run(typed)
    assert.equal(code, 1)
    assert.ok(err.includes(`\nDid you mean "${meant}"?\n`), `${typed}: ${err}`)
  }
  assert.doesNotMatch((await run('fly')).err, /Did you mean/)
})

it('takes the address of Kubo as host:port, as a URL or as a multiaddr', () => {
  for (const text of ['127.0.0.1', '127.0.0.1:5001', 'http://127.0.0.1:5001/api/v0', '/ip4/127.0.0.1/tcp/5001'])
    assert.equal(kuboMultiaddr(text), '/ip4/127.0.0.1/tcp/5001')
  assert.equal(kuboMultiaddr('https://[::1]'), '/ip6/::1/tcp/443/https')
  assert.throws(
    () => kuboMultiaddr('me:secret@host'),
    ({ message }: Error) => !message.includes('secret')
  )
})

it('writes such an address to the configuration, and takes days for its durations', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-spellings-'))
  const config = `-c ${folder.path}`
  assert.match((await run(`${config} init --ipfs embeded`)).err, /Did you mean "embedded"/)
  assert.equal((await run(`${config} init --ipfs 127.0.0.1:1`)).code, 0)
  assert.match(await readFile(join(folder.path, 'service.json'), 'utf8'), /"\/ip4\/127\.0\.0\.1\/tcp\/1"/)
  assert.equal((await run(`${config} config set cluster.keep_removed 7d`)).code, 0)
  assert.match((await run(`${config} migrate kubo 127.0.0.1:1 --wait 1x`)).err, /m, h, d or w/)
  assert.match((await run(`${config} migrate kubo 127.0.0.1:1 --wait 1d --host a:b`)).err, /invalid address "a:b"/)
})
