/** Every option of one kind accepts the same spellings: durations, sizes, times and addresses. */

import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import dns from 'node:dns'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parseApiAddress, parseDuration, parseHumanDuration } from '@quorate/client'
import { findCommand, visibleCommands } from '../src/command-table.ts'
import { parseMoment } from '../src/moments.ts'
import { assertRun, cid, deadHost, FakePeer, json, run } from './harness.ts'

const file = fileURLToPath(import.meta.url)

/** An option's kind is recognised by its name, so that a new option is tested without an entry here. */
const kinds = [
  { names: /timeout|expire-in|ttl|lifetime|interval|-for$/, good: ['0.1d', '0.01w', '1h30m'], error: /m, h, d or w/ },
  { names: /-size$|quota|inline-limit/, good: ['100', '0.1KiB', '0.1 kb'], error: /must be a size such as/ },
  {
    names: /^(?:since|mtime)$/,
    good: ['1w', '2020-01-31', '2020-01-31 14:00Z', '1580479200'],
    error: /neither a duration/
  }
]

describe('the options of all commands', () => {
  it('use the parser of their kind, and refuse an invalid value before they change anything', async () => {
    await using peer = await FakePeer.start({})
    let tested = 0
    for (const { name } of await visibleCommands()) {
      const found = await findCommand(name.split(' '))
      assert.ok(found?.type === 'command')
      const { options = {}, operands, examples = [] } = found.command
      for (const [option, { type }] of Object.entries(options)) {
        const kind = kinds.find(({ names }) => names.test(option))
        if (kind === undefined || type === 'boolean') continue
        const isLocal = /^(?:add|publish|backup)/.test(name)
        const given = Array.from({ length: operands?.min ?? 0 }, () =>
          isLocal ? file : /owner/.test(name) ? 'a' : cid
        )
        const needed = ['wait', 'shard', 'removed', 'yes', 'variants']
          .filter((flag) => flag in options)
          .map((flag) => `--${flag}`)
        const line = [
          ...name.split(' '),
          ...given,
          ...needed,
          ...(/--name/.test(examples[0] ?? '') ? ['--name=a'] : [])
        ]
        if (name === 'link') line.push('--keep')
        if ('reason' in options) line.push('--reason=a')
        peer.requests.length = 0
        const refused = await run(peer, [...line, `--${option}=1x`])
        assert.match(refused.err, kind.error, `${name} --${option}`)
        assert.deepEqual([refused.code, peer.requests.filter((one) => !one.startsWith('GET'))], [1, []])
        for (const value of kind.good) {
          const { err } = await run(peer, [...line, `--${option}=${value}`])
          assert.ok(!err.includes(`--${option}`), `${name} --${option}=${value}: ${err}`)
        }
        tested++
      }
    }
    assert.ok(tested >= 30, `only ${tested} options were recognised`)
  })

  it('send only the spellings that the API accepts', async () => {
    await using peer = await FakePeer.start({})
    await run(peer, ['add', '--expire-in=7d', '--chunker=size-1MiB', '--mtime=2020-01-31T14:00Z', file])
    await run(peer, ['--timeout', '1m', 'name', 'publish', '--lifetime=1w', 'blog', cid])
    const [added, published] = peer.requests
      .filter((one) => one.startsWith('POST'))
      .map((one) => new URLSearchParams(one.split('?')[1]))
    assert.deepEqual([added!.get('chunker'), added!.get('mtime')], ['size-1048576', '1580479200'])
    assert.doesNotMatch(String(added), /=7d/)
    assert.equal(published!.get('lifetime'), '168h0m0s')
  })
})

it('counts a day as 24 hours, and leaves the durations of the API as Go has them', () => {
  for (let hours = 0; hours < 1000; hours += 7) {
    const text = `${Math.floor(hours / 168)}w${Math.floor((hours % 168) / 24)}d${hours % 24}h`
    assert.equal(parseHumanDuration(text), parseDuration(`${hours}h`))
    assert.throws(() => parseDuration(text), /unknown unit "w"/)
  }
  assert.throws(() => parseHumanDuration('7'), /missing unit/)
  assert.throws(() => parseMoment('7', 0), /neither a duration/)
})

describe('--host', () => {
  it('takes names and IP addresses, with or without a port', () => {
    for (const [text, address] of [
      ['127.0.0.1:1', '/ip4/127.0.0.1/tcp/1'],
      ['10.0.0.1', '/ip4/10.0.0.1/tcp/9094'],
      ['node_1.example.org:80', '/dns/node_1.example.org/tcp/80'],
      ['[::1]:1', '/ip6/::1/tcp/1'],
      ['[::1]', '/ip6/::1/tcp/9094'],
      ['fd00::2', '/ip6/fd00::2/tcp/9094'],
      ['HTTPS://a/B', 'https://a/B']
    ] as const)
      assert.equal(parseApiAddress(text, 9094), address)
    for (const text of ['', 'a:', 'a:65536', '1.2.3', '9094', 'a b', 'a:1/b', '[a]:1', 'me@a:1', '::1/tcp/1/ip6/::1'])
      assert.throws(() => parseApiAddress(text, 9094), /invalid address/, text)
  })

  it('reaches host:port, also from the variable, and sends a token to this machine without HTTPS', async () => {
    await using peer = await FakePeer.start({ 'GET /version': json('{"version":"1"}') })
    const port = peer.host.split('/').at(-1)
    assertRun(await run(undefined, ['--host', `127.0.0.1:${port}`, '--token', 't', 'version']), { out: '1\n' })
    assertRun(await run(undefined, ['version'], { env: { QUORATE_HOST: `localhost:${port}` } }), { out: '1\n' })
  })

  it('tries the HTTP addresses in the records of /dnsaddr', async (t) => {
    await using peer = await FakePeer.start({ 'GET /version': json('{"version":"1"}') })
    const records: Record<string, string[]> = {
      api: [await deadHost(), '/ip4/wrong/tcp/1', '/dnsaddr/inner.test'],
      inner: ['/dnsaddr/api.test', peer.host],
      socket: ['/unix/nowhere']
    }
    await using server = createSocket('udp4').on('message', (query, { port, address }) => {
      const question = query.subarray(12, query.indexOf(0, 12) + 5)
      const texts = records[question.toString('latin1', 10, 10 + question[9]!)] ?? []
      const answers = texts
        .map((text) => Buffer.from(`dnsaddr=${text}`))
        .flatMap((text) => [192, 12, 0, 16, 0, 1, 0, 0, 0, 0, 0, text.length + 1, text.length, ...text])
      const header = [query[0]!, query[1]!, 129, 128, 0, 1, 0, texts.length, 0, 0, 0, 0]
      server.send(Buffer.from([...header, ...question, ...answers]), port, address)
    })
    await once(server.bind(0, '127.0.0.1'), 'listening')
    const servers = dns.getServers()
    t.after(() => dns.setServers(servers))
    dns.setServers([`127.0.0.1:${server.address().port}`])
    for (const host of ['/dnsaddr/api.test', `/dnsaddr/none.test,${peer.host}`])
      assertRun(await run(undefined, ['--host', host, 'version']), { out: '1\n' })
    for (const host of ['/dnsaddr/none.test', '/dnsaddr/socket.test']) {
      const { code, out } = await run(undefined, ['--host', host, 'version'])
      assert.equal(code, 1)
      assert.ok(out.includes(`cannot resolve ${host}`), out)
    }
  })
})
